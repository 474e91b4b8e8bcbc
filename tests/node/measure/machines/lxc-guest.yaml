about: >
  A container of Proxmox. lxcfs says that more swap is free than there is, and the cache of ZFS that it sees is its host's.
values: {cpu: 20, memory: 75, network: 20, storage: 44, swap: 0}
disks: {/: 44}
files:
  proc/stat: "cpu  10 0 10 80 0 0 0 0 0 0\ncpu0 10 0 10 80 0 0 0 0 0 0\n"
  proc/loadavg: 0.50 0.10 0.10 1/90 9
  proc/meminfo: "MemTotal: 2097152 kB\nMemAvailable: 524288 kB\nSwapTotal: 1048576 kB\nSwapFree: 1048580 kB\n"
  proc/spl/kstat/zfs/arcstats: "13 1 0x01 147 39984 4 5\nname type data\nsize 4 23552000000\nc_min 4 1024000000\n"
  proc/self/net/dev: "\n\n    lo: 7 1 0 0 0 0 0 0 7 1 0 0 0 0 0 0\n  eth0: 100 1 0 0 0 0 0 0 100 1 0 0 0 0 0 0\n"
  sys/class/net/lo/type: 772
  sys/class/net/eth0/type: 1
  proc/self/net/route: "Iface\tDestination\tGateway\tFlags\tRefCnt\tUse\tMetric\tMask\tMTU\tWindow\tIRTT\neth0\t00000000\t0100000A\t0003\t0\t0\t0\t00000000\t0\t0\t0\n"
  proc/filesystems: "nodev\tzfs\nnodev\tfuse\n"
  proc/self/mountinfo: |
    700 600 0:50 / / rw,noatime - zfs rpool/data/subvol-101-disk-0 rw,xattr
    710 700 0:51 /proc/meminfo /proc/meminfo rw,nosuid - fuse.lxcfs lxcfs rw,user_id=0
    711 700 0:51 /proc/stat /proc/stat rw,nosuid - fuse.lxcfs lxcfs rw,user_id=0
later:
  proc/stat: "cpu  110 0 110 880 0 0 0 0 0 0\ncpu0 110 0 110 880 0 0 0 0 0 0\n"
  proc/self/net/dev: "\n\n    lo: 7 1 0 0 0 0 0 0 7 1 0 0 0 0 0 0\n  eth0: 200 1 0 0 0 0 0 0 200 1 0 0 0 0 0 0\n"
