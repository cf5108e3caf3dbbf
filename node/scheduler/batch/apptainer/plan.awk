# Translates the options of bubblewrap in ARGV into shell code for launch.sh. That code creates the
# mount points, removes the options from the parameters, and sets these variables:
#
# - gn_root, gn_writable: the root directory, and the option that makes it writable.
# - gn_directory, gn_sealed: the working directory, and the read-only paths as shell words.
# - gn_options: shell code that prepends the mounts to the parameters, as options of Apptainer.
# - gn_exports: shell code that sets this program's environment, with the changes in ARGV.
#
# ARGV[1] is the directory that replaces every tmpfs, which Apptainer cannot mount. The mounts are
# numbered in their order, and the root directory is number 0.

function quoted(text, parts, count, at, result) {
  count = split(text, parts, "\047")
  result = parts[1]
  for (at = 2; at <= count; at++) result = result "\047\\\047\047" parts[at]
  return "\047" result "\047"
}

# Unlike --bind, --mount accepts commas and colons, in fields of CSV.
function field(text) {
  gsub(/"/, "\"\"", text)
  return "\"" text "\""
}

function parent(path) {
  sub(/\/[^\/]*$/, "", path)
  return path
}

# Returns the last mount before `limit` on the path or one of its ancestors.
function covering(path, limit, found) {
  for (found = 0; path != ""; path = parent(path))
    if (path in latest && latest[path] > found && latest[path] < limit) found = latest[path]
  return found
}

function add(what, from, path) {
  if (path == "/") { source[0] = from; return }
  kind[++mounts] = what
  source[mounts] = from
  target[mounts] = path
  if (what != "--symlink") latest[path] = mounts
}

# bubblewrap also makes the file systems below a read-only mount read-only.
function protect(from, path, at) {
  for (at = 1; at <= writables; at++)
    if (index(writable[at], from "/") == 1)
      add("--ro-bind-try", writable[at], path substr(writable[at], length(from) + 1))
}

function readMounts(line, words) {
  while ((getline line < "/proc/self/mounts") > 0) {
    split(line, words, " ")
    gsub(/\\040/, " ", words[2])
    if (words[4] ~ /^rw/ && words[3] != "autofs") writable[++writables] = words[2]
  }
}

function readOptions(at, option) {
  for (at = 2; (option = ARGV[at]) != "--"; at += 2) {
    if (option ~ /^--(ro-|dev-)?bind(-try)?$|^--symlink$/) {
      add(option, ARGV[at + 1], ARGV[at + 2])
      if (option ~ /^--ro/) protect(ARGV[at + 1], ARGV[at + 2])
      at++
    } else if (option == "--tmpfs") add(option, ARGV[1] ARGV[at + 1], ARGV[at + 1])
    else if (option == "--remount-ro") sealed[ARGV[at + 1]] = 1
    else if (option == "--chdir") print "gn_directory=" quoted(ARGV[at + 1])
    else if (option == "--setenv") { variables[ARGV[at + 1]] = ARGV[at + 2]; at++ }
    else { print "gn_fail " quoted("Apptainer has no equivalent of " option); exit }
  }
  print "shift " (at - 1)
}

function printMounts(at, below, path, options, isSealed, words, code) {
  print "gn_root=" quoted(source[0]) " gn_writable=" ("/" in sealed ? "" : "--writable")
  for (at = 1; at <= mounts; at++) {
    path = target[at]
    # Apptainer would ignore the later of two mounts on one path.
    if (covering(path, mounts + 1) > at) continue
    below = covering(path, at)
    words = quoted(source[at]) " " quoted(source[below]) " " \
      quoted(substr(path, length(target[below]) + 2))
    if (kind[at] == "--symlink") { print "gn_symlink " words; continue }
    if (kind[at] == "--tmpfs") print "gn_mkdir " quoted(source[at])
    isSealed = kind[at] ~ /^--ro/ || (kind[at] == "--tmpfs" && path in sealed)
    options[at] = (kind[at] ~ /try$/ ? "[ ! -e " quoted(source[at]) " ] || " : "")
    print options[at] "gn_point " words " " quoted(path)
    # A mount of the user has no devices, so launch.sh requests /dev.
    if (path == "/dev" && source[at] == path) { delete options[at]; continue }
    # Without an overlay, Apptainer confuses /etc, but not /./etc, with a directory of its session.
    options[at] = options[at] "set -- --mount " quoted(field("src=" source[at]) "," \
      field("dst=" "/." path) (isSealed ? ",ro" : "")) " \"$@\""
    if (isSealed) print "gn_sealed=$gn_sealed" quoted(" " quoted(path))
  }
  for (at = mounts; at > 0; at--) if (at in options) code = code options[at] "\n"
  print "gn_options=" quoted(code)
}

# A shell cannot assign the other variables, such as exported functions, so they are arguments of
# env(1).
function printVariables(name, code) {
  for (name in variables) {
    if (name ~ /^[A-Za-z_][A-Za-z0-9_]*$/ && name !~ /^(BASHOPTS|BASH_VERSINFO|SHELLOPTS|E?UID|PPID|OPTIND)$/)
      code = code "export " quoted(name "=" variables[name]) "\n"
    else code = code "set -- " quoted(name "=" variables[name]) " \"$@\"\n"
  }
  print "gn_exports=" quoted(code)
}

BEGIN {
  # gawk and the caller set these. The caller passes the task's values as options.
  for (name in ENVIRON)
    if (name !~ /^(AWKPATH|AWKLIBPATH|LC_ALL|PWD|_)?$/) variables[name] = ENVIRON[name]
  source[0] = ARGV[1]
  readMounts()
  readOptions()
  printMounts()
  printVariables()
}
