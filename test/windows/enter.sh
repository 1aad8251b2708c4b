# Runs a command in the test bed. bed.ts starts this script in new namespaces for mounts, processes and the network.
# Usage: enter.sh SYSTEM PREFIX create|copy [NAME FOLDER]... -- COMMAND...
set -eu
if [ $$ != 1 ]; then
  echo 'enter.sh must run in its own namespaces. Start it through wine.ts.' >&2
  exit 2
fi
system=$1 prefix=$2 use=$3
shift 3

# Changes to the system and to the prefix go to memory, so runs neither change the cache nor disturb each other.
scratch=$system/mnt
root=$scratch/root
mount -t tmpfs scratch "$scratch"
mkdir "$root"
overlay() { # a name, the folder to show, and where to show it
  mkdir -p "$scratch/$1/changes" "$scratch/$1/work" "$3"
  mount -t overlay "$1" -o "lowerdir=$2,upperdir=$scratch/$1/changes,workdir=$scratch/$1/work" "$3"
}
overlay system "$system" "$root"
if [ "$use" = create ]; then
  mkdir "$root/wine"
  mount --bind "$prefix" "$root/wine"
else
  overlay prefix "$prefix" "$root/wine"
fi

while [ "$1" != -- ]; do
  mkdir -p "$root/wine/drive_c/$1"
  mount --bind "$2" "$root/wine/drive_c/$1"
  shift 2
done
shift

mount -t proc proc "$root/proc"
mount -t sysfs -o ro sysfs "$root/sys"
ip link set lo up
printf '127.0.0.1 localhost %s\n::1 localhost\n' "$(uname -n)" >"$root/etc/hosts"

# Without the overrides, Wine waits for the download of .NET and of a browser engine, and for a debugger after a crash.
chroot "$root" env -i PATH=/usr/bin HOME=/root LANG=C.UTF-8 XDG_RUNTIME_DIR=/run WINEPREFIX=/wine WINEDEBUG=-all \
  WINEDLLOVERRIDES='mscoree=;mshtml=;winedbg.exe=' "$@"
