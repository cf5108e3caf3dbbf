# Copies a shared input tree into a task's directory, in which it starts [STAGE-13]. It runs under
# the task's account, and can be repeated after an interruption.
#
# Parameter: `gn_request`, the file that names the tree.
# shellcheck shell=sh

IFS= read -r tree <"$gn_request" || exit 1
here=$PWD
export LC_ALL=C
umask 0
# Other users can read the arguments of a process, and the name of the tree is a secret.
cd "$tree/files" && find . -mindepth 1 -maxdepth 1 \
  -exec cp -RP --preserve=timestamps --reflink=auto --remove-destination -t "$here" {} + &&
  cd "$here" || exit 1
# This fails if a cleaner has removed a file, and gives the others a current access time.
xargs -0 touch -a -h -- <"$tree/paths" || exit 1
for list in "$tree"/mode-*; do
  [ ! -f "$list" ] || xargs -0 chmod "${list##*-}" -- <"$list" || exit 1
done
