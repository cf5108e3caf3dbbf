-- [TRUST-2] Makes Lua, and thus Lmod, read only the files that check.sh accepts.

local guard = os.getenv("GRIDNODE_MODULE_GUARD")
local open, lines, popen, execute = io.open, io.lines, io.popen, os.execute
local input, loadlib, rawLoadfile, rawRequire = io.input, package.loadlib, loadfile, require
local verdicts = {}
local setenv = function() end

local log = open(guard .. "/log")
if log then
  for line in log:lines() do
    if not line:find("\t") then verdicts[line] = true end
  end
  log:close()
end

local function quoted(word)
  return "'" .. word:gsub("'", "'\\''") .. "'"
end

-- Lmod searches all modulefiles to build a cache, and to explain why a module is unknown.
local function announceMode()
  local control = rawget(_G, "mcp")
  local isSearch = type(control) == "table" and control.mode and control:mode() == "spider"
  setenv("GRIDNODE_MODULE_SEARCH", isSearch and "search" or nil)
end

local function isTrusted(path)
  if verdicts[path] then return true end
  local file = open(path)
  if not file then return false end
  file:close()
  announceMode()
  -- The libraries of a module may be a user's, or break bash.
  local libraries, preloaded = os.getenv("LD_LIBRARY_PATH"), os.getenv("LD_PRELOAD")
  setenv("LD_LIBRARY_PATH", nil)
  setenv("LD_PRELOAD", nil)
  local status = execute("/bin/bash -p " .. quoted(guard .. "/check.sh") .. " '' " .. quoted(path))
  setenv("LD_LIBRARY_PATH", libraries)
  setenv("LD_PRELOAD", preloaded)
  verdicts[path] = status == true or status == 0
  return verdicts[path]
end

local function refusal(path)
  return path .. ": missing, or writable by others than data.module_maintainers"
end

function io.open(path, mode)
  -- Lmod's directory walk reads only the first bytes, to recognize a modulefile.
  local isListing = debug.getinfo(2, "S").source:find("/DirTree%.lua$")
  if isListing or (mode or "r"):find("^[wa]") or isTrusted(path) then return open(path, mode or "r") end
  -- An error in a file of defaults would fail the commands for all other modules too.
  if path:find("/%.modulerc%.lua$") then return open("/dev/null") end
  return nil, refusal(path), 13
end

function io.popen(...)
  announceMode()
  return popen(...)
end

function io.lines(path, ...)
  if path and not isTrusted(path) then error(refusal(path), 2) end
  return lines(path, ...)
end

function io.input(file)
  if type(file) == "string" and not isTrusted(file) then error(refusal(file), 2) end
  return input(file)
end

function loadfile(path, ...)
  if path and not isTrusted(path) then return nil, refusal(path) end
  return rawLoadfile(path, ...)
end

function dofile(path)
  return assert(loadfile(path))()
end

-- Without a slash, the dynamic linker would choose the file.
function package.loadlib(path, ...)
  if not (path:find("/") and isTrusted(path)) then return nil, refusal(path), "open" end
  return loadlib(path, ...)
end

-- Each command loads about a hundred files of Lmod and the distribution, which run in every login anyway.
local function isInstalled(pattern)
  local own = tostring((rawget(_G, "arg") or {})[0]):match("^/.*/libexec/")
  if own and pattern:sub(1, #own) == own then return true end
  return pattern:find("^/usr/share/lua/") or pattern:find("^/usr/lib[^.]*/lua/")
end

-- The searcher gets only the checked file, because a user could add one earlier in the path meanwhile.
local function guarded(search, key, namePattern)
  return function(name)
    local patterns, stem = package[key], name:match(namePattern):gsub("%.", "/")
    for pattern in patterns:gmatch("[^;]+") do
      local path = pattern:gsub("%?", function() return stem end)
      local file = open(path)
      if file then
        file:close()
        if not path:find("/") then path = "./" .. path end
        if path:find("[;?]") or not (isInstalled(pattern) or isTrusted(path)) then error(refusal(path), 0) end
        package[key] = path
        local isDone, loader, data = pcall(search, name)
        package[key] = patterns
        if not isDone then error(loader, 0) end
        return loader, data
      end
    end
    return "\n\tno file in " .. patterns
  end
end

local searchers = package.searchers or package.loaders
searchers[2] = guarded(searchers[2], "path", ".*")
searchers[3] = guarded(searchers[3], "cpath", ".*")
searchers[4] = guarded(searchers[4], "cpath", "[^.]*")

-- Lmod applies a module's variables to its own process, which starts the interpreters of later modules.
local function protect(posix)
  setenv = posix.setenv
  posix.setenv = function(name, ...)
    if name == "TCL_LIBRARY" or name:find("^LUA_INIT") then return 0 end
    return setenv(name, ...)
  end
end

-- Its Tcl library also sets them, in the same process.
local function protectFromTcl(library)
  local run = library.runTCLprog
  library.runTCLprog = function(...)
    announceMode()
    local text, status = run(...)
    setenv("TCL_LIBRARY", guard)
    setenv("LUA_INIT", "@" .. guard .. "/init.lua")
    return text, status
  end
end

function require(name)
  local isNew = not package.loaded[name]
  if isNew and name == "SitePackage" then
    for pattern in package.path:gmatch("[^;]+") do
      local path = pattern:gsub("%?", name)
      if isTrusted(path) then return dofile(path) end
    end
    return true
  end
  local library = rawRequire(name)
  if isNew and name == "posix" then protect(library) end
  if isNew and name == "tcl2lua" then protectFromTcl(library) end
  return library
end
