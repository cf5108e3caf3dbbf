// Adds an installation to a search, with what it refers to: the base interpreter of a venv, and
// editable Python packages.

import { basename, dirname, isAbsolute, join, resolve } from 'node:path'
import { isInside, systemDirectories } from '../../../protocol/rules/jobs/roots.ts'
import { editablePackages } from './editable-packages.ts'
import { entriesOf, exists, linkChain, realPathOf, textOf } from './file-lookup.ts'
import {
  containsAny,
  installationAbove,
  isCondaPrefix,
  isEnvironment,
  isVenv,
} from './installation-above.ts'
import {
  addDirectory,
  addObstacle,
  addPath,
  isCreated,
  isFirstVisit,
  isFound,
  type Search,
} from './search.ts'

const environmentParts = /^(bin|lib|lib64|libexec|conda-meta|condabin|pyvenv\.cfg)$/

/** Another environment may contain conda too, but is then in an `envs` directory. */
export function isCondaBase(path: string): boolean {
  if (!isCondaPrefix(path) || basename(dirname(path)) === 'envs') return false
  return ['bin/conda', 'condabin', 'envs', 'pkgs'].some((name) => exists(join(path, name)))
}

export function installationOf(search: Search, path: string): string | undefined {
  const prefix = installationAbove(path, [search.home, search.request.directory])
  if (prefix === undefined || isEnvironment(prefix)) return prefix
  // A source tree has `bin` and `lib` too, and must stay writable if the job works in it.
  const isWorkedIn = search.scan.paths.some(
    (one) =>
      (one.use === 'write' || one.use === 'enter' || one.isWritten === true) &&
      isInside(one.path, prefix),
  )
  return isWorkedIn ? undefined : prefix
}

/** Adds the installation that contains a file, or else the file, and the same for its links. */
export function addFile(search: Search, path: string, isPortable = false): void {
  if (!exists(path) || isCreated(search, path)) return
  for (const one of linkChain(path)) {
    if (systemDirectories.test(one)) continue
    const prefix = installationOf(search, one)
    if (prefix === undefined) {
      // The job may rebuild a program in its own directory, which the scan already lists.
      const isJobFile = one === path && isInside(one, search.request.directory)
      if (!isJobFile && !containsAny(one, [search.home])) search.paths.add(one)
      continue
    }
    addInstallation(search, prefix, isPortable)
    if (isInside(one, join(prefix, 'pkgs')) && !isFound(search, one)) {
      addObstacle(search, `${path} is in conda's package cache, which is not sent`)
    }
  }
}

export function addInstallation(search: Search, path: string, isPortable = false): void {
  if (isCreated(search, path) || systemDirectories.test(path)) return
  if (containsAny(path, [search.home, search.request.directory])) {
    // An environment that was created in place, as by `python -m venv .`.
    for (const part of entriesOf(path, environmentParts)) addPath(search, part)
  } else {
    const omitted = isCondaBase(path) ? ['pkgs', 'envs', 'conda-bld'] : []
    addDirectory(search, { path, kind: kindOf(path), omitted, isPortable })
  }
  if (!isFirstVisit(search, `installation ${path}`)) return
  const recorded = recordedPrefix(path)
  if (recorded !== undefined && recorded !== path && isEnvironment(recorded)) {
    addInstallation(search, recorded, isPortable)
  }
  if (isVenv(path)) addBaseInterpreter(search, path)
  for (const library of entriesOf(join(path, 'lib'), /^(python|pypy)\d/)) {
    addEditablePackages(search, join(library, 'site-packages'))
  }
  if (path.endsWith('/.local/bin')) {
    for (const one of entriesOf(dirname(path), /^lib(64)?$/)) addInstallation(search, one)
  }
}

export function addEditablePackages(search: Search, sitePackages: string): void {
  if (!isFirstVisit(search, `packages ${realPathOf(sitePackages)}`)) return
  const { imported, projects } = editablePackages(sitePackages)
  for (const path of imported) {
    const prefix = installationOf(search, path)
    if (prefix !== undefined && isEnvironment(prefix)) addInstallation(search, prefix)
    else if (systemDirectories.test(path)) search.needsDistribution = true
    else addPath(search, path)
  }
  // A package may read other files of its project. Those of the job's own project are job files.
  for (const path of projects) {
    if (!containsAny(path, [search.request.directory])) addPath(search, path)
  }
}

export function venvSetting(venv: string, key: string): string | undefined {
  return new RegExp(`^${key} *= *(.*\\S)`, 'm').exec(textOf(join(venv, 'pyvenv.cfg')))?.[1]
}

function kindOf(path: string): string {
  if (isCondaBase(path)) return 'conda installation'
  if (isCondaPrefix(path)) return 'conda environment'
  return isVenv(path) ? 'virtual environment' : 'installation'
}

/** Returns the path at which an environment was created, which its activation script uses. */
function recordedPrefix(path: string): string | undefined {
  const recorded = isVenv(path)
    ? /^\s*(?:export )?VIRTUAL_ENV=["']?(\/[^"'\n]*)/m.exec(textOf(join(path, 'bin/activate')))
    : /CONDA_EXE=["'](\/.*)\/bin\/conda["']/.exec(textOf(join(path, 'etc/profile.d/conda.sh')))
  return recorded?.[1] === undefined ? undefined : resolve(recorded[1])
}

function addBaseInterpreter(search: Search, venv: string): void {
  const python = join(venv, 'bin/python')
  if (linkChain(python).length > 1 && !exists(python)) {
    addObstacle(search, `the interpreter of the virtual environment ${venv} does not exist here`)
    return
  }
  // An interpreter that was copied into the venv still needs the standard library of its base.
  const bin = venvSetting(venv, 'home') ?? ''
  const candidates = [...linkChain(python), ...(isAbsolute(bin) ? [resolve(bin)] : [])]
  for (const path of candidates.filter((one) => !isInside(one, venv))) {
    if (systemDirectories.test(realPathOf(path))) search.needsDistribution = true
    if (systemDirectories.test(path)) continue
    const prefix = installationOf(search, path)
    // A link in `~/.local/bin`, as uv creates, needs nothing else there.
    if (prefix !== undefined && !(prefix.endsWith('/.local/bin') && linkChain(path).length > 1)) {
      if (prefix !== path) addInstallation(search, prefix, true)
    } else if (path !== resolve(bin)) search.paths.add(path)
  }
}
