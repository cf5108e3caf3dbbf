-- [TRUST-2] Makes Lua, and thus Lmod, read only the files that check.sh accepts.

local guard = os.getenv("GRIDNODE_MODULE_GUARD")
local open, lines, popen, execute = io.open, io.lines, io.popen, os.execute
local rawLoadfile, rawRequire = loadfile, require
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

function loadfile(path, ...)
  if path and not isTrusted(path) then return nil, refusal(path) end
  return rawLoadfile(path, ...)
end

function dofile(path)
  return assert(loadfile(path))()
end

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
