about: >
  A Raspberry Pi that listens to the radio with a second interface of the same card. It has no control groups for memory, and its card has
  hardware partitions.
values: {cpu: 100, memory: 50, network: 100, storage: 33, load: 0.25, swap: 10, disk: 51200, temperature: 48.312}
disks: {/: 33, /boot/firmware: 12}
files:
  proc/stat: |
    cpu  100 0 100 800 0 0 0 0 0 0
    cpu0 25 0 25 200 0 0 0 0 0 0
    cpu1 25 0 25 200 0 0 0 0 0 0
    cpu2 25 0 25 200 0 0 0 0 0 0
    cpu3 25 0 25 200 0 0 0 0 0 0
  proc/loadavg: 1.00 1.00 1.00 1/100 9
  proc/meminfo: |
    MemTotal:        1000000 kB
    MemAvailable:     500000 kB
    SwapTotal:        100000 kB
    SwapFree:          90000 kB
  proc/self/net/dev: "\n\n wlan0: 500 1 0 0 0 0 0 0 500 1 0 0 0 0 0 0\n  mon0: 500 1 0 0 0 0 0 0 500 1 0 0 0 0 0 0\n"
  sys/class/net/wlan0/device/: ""
  sys/class/net/wlan0/type: 1
  sys/class/net/mon0/device/: ""
  sys/class/net/mon0/type: 803
  proc/diskstats: " 179 0 mmcblk0 1 0 100 0 1 0 100 0 0 0 0\n 179 1 mmcblk0p1 1 0 100 0 1 0 100 0 0 0 0\n"
  sys/block/mmcblk0/device/: ""
  sys/fs/cgroup/cgroup.controllers: cpuset cpu io pids
  proc/self/cgroup: 0::/user.slice
  sys/fs/cgroup/user.slice/cpu.max: max 100000
  sys/fs/cgroup/user.slice/cpu.stat: usage_usec 100
  proc/filesystems: "nodev\tproc\n\text4\n\tvfat\n"
  proc/self/mountinfo: |
    21 1 179:2 / / rw,noatime shared:1 - ext4 /dev/mmcblk0p2 rw
    45 21 179:1 / /boot/firmware rw,relatime shared:2 - vfat /dev/mmcblk0p1 rw,fmask=0022
  sys/class/thermal/thermal_zone0/type: cpu-thermal
  sys/class/thermal/thermal_zone0/temp: 48312
later:
  proc/stat: "cpu  700 0 500 799 0 0 0 0 0 0\ncpu0\ncpu1\ncpu2\ncpu3\n"
  proc/self/net/dev: "\n\n wlan0: 1000 1 0 0 0 0 0 0 1000 1 0 0 0 0 0 0\n  mon0: 1000 1 0 0 0 0 0 0 1000 1 0 0 0 0 0 0\n"
  proc/diskstats: " 179 0 mmcblk0 1 0 600 0 1 0 600 0 0 0 0\n 179 1 mmcblk0p1 1 0 600 0 1 0 600 0 0 0 0\n"
