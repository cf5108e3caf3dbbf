# Reduces the output of `strace -f -y` to the lines of a lookup record. Paths keep the escapes of
# strace. A call without a directory argument is resolved against the last known directory of its
# process, or else against the one that any process has used last.

# The directory that the host has chosen stands for the owner's, wherever it is.
function isUnshared(path) {
  if (chosen != "" && index(path "/", chosen "/") == 1) path = "." substr(path, length(chosen) + 1)
  return path ~ unshared
}

function note(kind, path) {
  if (path !~ /^\// || (kind, path) in seen || isUnshared(path)) return
  if (++count[kind] > 4096) return kind == "created" ? 0 : note("incomplete", "/")
  seen[kind, path] = 1
  print kind " " path
  fflush()
}

# A job that probes for many names in one directory has in effect listed it.
function miss(path,  parent) {
  if (("missing", path) in seen || isUnshared(path)) return
  # zsh examines the directory of the host's account, and the home may have an account of that name.
  if (path == ENVIRON["gn_account_home"]) return
  parent = path
  sub(/\/[^\/]*$/, "", parent)
  # The owner's shell would not have searched the PATH of this host.
  if (index(":" ENVIRON["PATH"] ":", ":" parent ":")) return
  if ((parent in probes) && probes[parent] >= 256) return note("listed", parent)
  if (count["missing"] <= 4096) probes[parent]++
  note("missing", path)
}

function enter(path) {
  if (!($1 in directory) && ++processes > 20000) { split("", directory); processes = 0 }
  latest = directory[$1] = path
}

# Python examines a directory three times in a row before it first lists it for an import.
function examine(path) {
  if (!($1 in examined) && ++examiners > 20000) { split("", examined); split("", times); examiners = 0 }
  times[$1] = path == examined[$1] ? times[$1] + 1 : 1
  examined[$1] = path
}

# An overlay cannot rename a directory of its lower tree. mv then copies and removes it [STAGE-13].
function moved(state, name,  file) {
  if (!match(name, /^"([^"\\]|\\.)+"/)) return
  name = substr(name, 2, RLENGTH - 2)
  sub(/\/+$/, "", name)
  sub(/.*\//, "", name)
  if ((state == "copied") != (name in unmoved) || ++moves > 4096) return
  if (state == "copied") delete unmoved[name]
  else unmoved[name] = 1
  file = ENVIRON["GRIDNODE_RECORDER_LOG"] "-renames"
  print state " " name >>file
  fflush(file)
}

function normalized(path) {
  path = path "/"
  while (sub(/\/\.?\//, "/", path) || sub(/\/[^\/]+\/\.\.\//, "/", path) || sub(/^\/\.\.\//, "/", path)) continue
  return path == "/" ? path : substr(path, 1, length(path) - 1)
}

# Returns the path that strace shows for the descriptor which a call has returned.
function opened() {
  return match($0, /<\/[^<>]*>$/) ? substr($0, RSTART + 1, RLENGTH - 2) : ""
}

# The job's variable lists the names of the files that may have changed at its home [NATIVE-14].
function watch(path,  name) {
  name = path
  sub(/.*\//, "", name)
  gsub(/[0-9]+/, "0", name)
  if (index(watched, ",/" name ",")) note("read", path)
}

# A file of this name is changed otherwise than by appending [INHERIT-7].
function rewrite(name) {
  sub(/.*\//, "", name)
  if (name in appended) note("rewritten", "/" name)
  else if (writes < 20000 && !(name in written)) { written[name] = 1; writes++ }
}

# The task has queried the size or the existence of a file of this name.
function query(name) {
  sub(/.*\//, "", name)
  if (!(name in queried)) { queried[name] = 1; queries++ }
}

# What is appended to a file that the task has read or queried may depend on its content.
function append(path,  name) {
  name = path
  sub(/.*\//, "", name)
  if ((path in read) || (name in written) || (name in queried)) return rewrite(name)
  if (reads >= 20000 || writes >= 20000 || queries >= 20000) return rewrite(name)
  if (count["appended"] >= 1024) return
  appended[name] = 1
  note("appended", path)
}

# Tasks that read a file and then rewrite it would see each other's changes on a shared file system.
function use(flags,  path) {
  if (index(watched, "/") && flags !~ /O_(WRONLY|TRUNC|DIRECTORY)/) watch(opened())
  if (flags ~ /O_(DIRECTORY|PATH)/ || (path = opened()) == "" || path ~ unshared) return
  if (flags ~ /O_APPEND/ && flags !~ /O_(RDONLY|RDWR|TRUNC|EXCL)/) return append(path)
  if (flags !~ /O_RDONLY/) rewrite(path)
  if (flags ~ /O_(APPEND|EXCL)/) return
  if (flags ~ /O_RDONLY/) { if (reads < 20000 && !(path in read)) { read[path] = 1; reads++ } }
  else if ((path in read) || (flags ~ /O_RDWR/ && flags !~ /O_TRUNC/)) note("updated", path)
}

# Notes whether a process runs an installed program other than a shell. A subshell has no execve.
function start(text) {
  if (!($1 in isProgram) && ++programs > 20000) { split("", isProgram); programs = 0 }
  isProgram[$1] = text ~ /^"[^"]*\/(s?bin\/[^"\/]*|[^"]*[.](py|R|pl|jl))", / && text !~ /^"[^"]*[\/.](ba|da|k|z|t?c)?sh", /
}

BEGIN { watched = ENVIRON["GRIDNODE_RECORD_LOOKUPS"] "," }
BEGIN { unshared = "^/(bin|boot|dev|etc|lib|lib32|lib64|libx32|proc|run|sbin|sys|usr)(/|$)|/[.]gridnode" }

{
  at = index($0, "(")
  call = substr($2, 1, index($2, "(") - 1)
  rest = substr($0, at + 1)
  base = ""
  isCurrent = substr(rest, 1, 8) == "AT_FDCWD"
  if (match(rest, /^(AT_FDCWD|[0-9]+)</)) {
    at = index(rest, ">")
    base = substr(rest, RLENGTH + 1, at - RLENGTH - 1)
    rest = substr(rest, at + 3)
    if (isCurrent) enter(base)
  } else if (isCurrent) rest = substr(rest, 11)
  # The leak checker of AddressSanitizer starts such a thread, in which the traced calls fail.
  if (call == "clone") { if (index(rest, "CLONE_UNTRACED")) note("traced", "/"); next }
  error = $NF ~ /\)$/ && match($0, / = -1 E[A-Z]+ \([^"<]*\)$/) ? substr($0, RSTART + 6, 5) : ""
  if (error == "" && call ~ /stat/ && match(rest, /^"[^"]+"/)) examine(substr(rest, 2, RLENGTH - 2))
  else if (call ~ /^open/ && ($1 in examined)) {
    isImport = times[$1] == 3 && index(rest, "\"" examined[$1] "\"") == 1
    examined[$1] = ""
    times[$1] = isImport ? -1 : 0
  }
  if (error == "" && call ~ /^open/ && match(rest, /", O_[A-Z_|]*/)) use(substr(rest, RSTART, RLENGTH))
  if (queries < 20000 && call ~ /stat|access/ && match(rest, /^"[^"]+"/)) query(substr(rest, 2, RLENGTH - 2))
  if (call ~ /^ftruncate/) { rewrite(base); next }
  if (call ~ /^(creat|rename|truncate|unlink)/ && match(rest, /^"[^"]+"/)) {
    rewrite(substr(rest, 2, RLENGTH - 2))
    if (match(rest, /[^"]+"[^"]*$/)) rewrite(substr(rest, RSTART, index(substr(rest, RSTART), "\"") - 1))
  }
  if (error == "" && call == "execve") start(rest)
  if (error == "" && call == "execve" && rest ~ /^"[^"]*\/mkdir", / && rest !~ /, "(-[a-z]*p[a-z]*|--parents)"/) claimer = $1
  if (error == "EXDEV" && call ~ /^rename/) moved("failed", rest)
  else if (moves && error == "" && call ~ /^(rmdir|unlink)/) moved("copied", rest)
  isSource = error == "" && call ~ /^(rename|link)/ && index(watched, "/")
  if (error == "" && !isSource && call !~ /^(getdents|f?chdir|mkdir)/) next
  if (match(rest, /\/[.]gridnode-home"/)) { note("home", substr(rest, 2, RSTART - 2) "/."); next }
  if (index(rest, "\".gridnode-directory\"") == 1 && index(watched, ",moved,")) note("directory", chosen = latest)
  if (index(rest, "\"/.gridnode-end\"") == 1) exit
  if (call == "ptrace") { if (error == "EPERM") note("traced", "/"); next }
  if (call ~ /^getdents/) { note(($1 in times) && times[$1] < 0 ? "imported" : (($1 in isProgram) && isProgram[$1]) ? "listed" : "globbed", base); next }
  if (call == "fchdir") { if (error == "") enter(base); next }
  if (call ~ /^symlink/ || !match(rest, /^"([^"\\]|\\.)+"/)) next
  path = substr(rest, 2, RLENGTH - 2)
  rest = substr(rest, RLENGTH + 1)
  if (path !~ /^\//) path = (base != "" ? base : ($1 in directory) ? directory[$1] : latest) "/" path
  if (isSource) { watch(normalized(path)); next }
  if (error == "" && call ~ /^mkdir/ && $1 == claimer) note("claimed", normalized(path))
  if (error == "") { if (call == "chdir") enter(normalized(path)); else note("created", path) }
  else if (error !~ /^(ENOEN|ENOTD|EACCE|EROFS)/) next
  else if (error == "EROFS" || call ~ /^(mkdir|creat)/ || rest ~ /^, O_[A-Z_|]*O_CREAT/) note(error == "EACCE" ? "denied" : "unwritable", path)
  else miss(path)
}
