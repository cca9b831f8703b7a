#!/bin/sh
# Copies cartwheel.conf to conf.d, with the nodes' addresses in place of their names, and reloads nginx if that has
# changed anything. By itself, nginx looks a name up only once, and does not start if one is unknown.
set -eu
cd /etc/nginx
note="# cartwheel-resolve.service writes this file. Edit /etc/nginx/cartwheel.conf instead."
copy=conf.d/cartwheel.conf
text=$(echo "$note" && cat cartwheel.conf)

names=$(sed -nE 's/^\s*server\s+([a-z0-9._-]*[a-z][a-z0-9._-]*):[0-9].*/\1/p' cartwheel.conf | sort -u)
for name in $names; do
  # A name keeps its last address while its lookups fail.
  known=$STATE_DIRECTORY/$name
  last=$(cat "$known" 2>/dev/null || true)
  address=$(getent ahostsv4 "$name" | cut -d ' ' -f 1 | sort | head -n 1)
  if [ -n "$address" ] && [ "$address" != "$last" ]; then
    echo "$name is at $address"
    echo "$address" >"$known"
  fi

  address=${address:-$last}
  server="$address:\\2"
  [ -n "$address" ] || server="127.0.0.1:\\2 down"
  pattern=$(echo "$name" | sed 's/\./\\./g')
  text=$(printf '%s\n' "$text" | sed -E "s/^(\s*server\s+)$pattern:([0-9]+)/\1$server/")
done

if [ -e $copy ]; then
  [ "$text" != "$(cat $copy)" ] || exit 0
  [ "$(head -n 1 $copy)" = "$note" ] || cp --verbose --backup=numbered $copy $copy.orig
fi
printf '%s\n' "$text" >$copy.new
mv $copy.new $copy
systemctl --no-block try-reload-or-restart nginx
