# [PRIVATE-6] Defines a function that replaces all linked inputs by copies, in the task's directory. It
# can be repeated after an interruption, but fails once a script has run with the links.
#
# Its argument precedes the absolute path of a root: `.gridnode-roots`, or nothing inside the view.
# shellcheck shell=sh

gn_copy_linked() (
  [ -s .gridnode/record-linked ] && [ ! -e .gridnode/record-copied ] || exit 0
  [ ! -e .gridnode/record-traced ] || exit 1
  export LC_ALL=C PATH="${GRIDNODE_HOST_PATH:-$PATH}:/usr/bin:/bin"
  # shellcheck disable=SC2016 # The inner shell expands these.
  xargs -0 sh -c 'roots=$1
  shift
  for entry; do
    mode=${entry%% *} time=${entry#* } file=./${entry#* * * * }
    case $file in ./.gridnode-roots/*) file=$roots${file#./.gridnode-roots} ;; esac
    parent=${file%/*}/ inode=${time#* }
    copy=$parent.gridnode-copy.0 saved=.gridnode/record-parent.${inode%% *}
    [ -e "$saved" ] || touch -r "$parent" "$saved" || exit 255
    [ -w "$parent" ] || { true >"$saved.sealed" && chmod u+w "$parent"; } || exit 255
    cp --reflink=auto --remove-destination "$file" "$copy" && touch -m -d "@${time%% *}" "$copy" &&
      chmod "$mode" "$copy" && mv -f "$copy" "$file" || { rm -f "$copy"; exit 255; }
    [ ! -e "$saved.sealed" ] || chmod u-w "$parent" || exit 255
    [ ! -O "$parent" ] || touch -m -r "$saved" "$parent" || exit 255
    rm -f "$saved" "$saved.sealed"
  done' sh "$1" <.gridnode/record-linked && echo >.gridnode/record-copied
)
