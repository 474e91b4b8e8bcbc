// Lays out the gossip tree in rows, with its most central node at the top.

// Return the links on which both ends agree, as a list of neighbours for each node.
export function findNeighbours(nodes) {
  return nodes.map(({ links }, node) => links.filter((peer) => nodes[peer].links.includes(node)));
}

// Return the nodes that are connected to `top`, grouped by their distance from it.
function findRows(neighbours, top) {
  const seen = new Set([top]);
  const rows = [];
  for (let row = [top]; row.length;) {
    rows.push(row);
    row = [...new Set(row.flatMap((node) => neighbours[node]))].filter((node) => !seen.has(node));
    for (const node of row) seen.add(node);
  }
  return rows;
}

// Return the rows of all parts of a tree that may be broken, with the largest part in the middle.
function joinParts(neighbours) {
  const candidates = neighbours.map((_, top) => findRows(neighbours, top));
  candidates.sort((a, b) => b.flat().length - a.flat().length || a.length - b.length);
  const rows = [[]];
  for (const part of candidates) {
    if (rows.flat().includes(part[0][0])) continue;
    const isOnTheRight = rows[0].length % 2 === 1;
    part.forEach((row, depth) => {
      const others = rows[depth] ?? [];
      rows[depth] = isOnTheRight ? [...others, ...row] : [...row, ...others];
    });
  }
  if (rows[0].length % 2 === 0) rows[0].unshift(null); // keeps the largest part in the middle
  return rows;
}

// Return the positions [x0, y0, x1, y1, ...], from -1 to 1. Without links, nodes form a circle.
export function placeNodes(neighbours) {
  const rows = joinParts(neighbours);
  const positions = new Float32Array(2 * neighbours.length);
  rows.forEach((row, depth) => {
    row.forEach((node, column) => {
      if (node === null) return;
      const angle = (2 * Math.PI * node) / neighbours.length;
      const x = (2 * column + 1 - row.length) / (row.length - 0.75);
      const y = (2 * depth) / (rows.length - 1) - 1;
      positions.set(rows.length > 1 ? [x, y] : [Math.sin(angle), -Math.cos(angle)], 2 * node);
    });
  });
  return positions;
}
