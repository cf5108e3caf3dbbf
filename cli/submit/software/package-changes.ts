// Finds the commands that create a venv, and those that install Python or R packages into a
// directory that is read-only at other sites.

import { basename, dirname, join, resolve } from 'node:path'
import { exists, textOf } from './file-lookup.ts'
import { isEnvironment } from './installation-above.ts'
import {
  addReadOnlyObstacle,
  fromOperand,
  isCreated,
  isFound,
  programPath,
  type Search,
} from './search.ts'
import { pythonName, rLibraryKind, userSiteKind } from './user-libraries.ts'

const venvOptions = /^(-p|--python|--prompt)$/
const otherDestination = /^(-t|--target|--prefix|--root|--dry-run)(=|$)/
const rInstaller = /\b(install\.packages|install_(github|local|version)|BiocManager::install)\(/

export function followPackageChanges(search: Search, words: readonly string[]): void {
  const [program = '', ...args] = words
  const name = basename(program)
  const isPython = pythonName.test(name)
  // `python -m pip` and `uv pip` take the arguments of `pip`, and likewise for `venv`.
  const isModule = isPython && args.includes('-m')
  const [tool = '', ...rest] = isModule
    ? args.slice(args.indexOf('-m') + 1)
    : name === 'uv'
      ? args
      : [name, ...args]
  if (tool === 'venv' || tool === 'virtualenv') {
    const path = fromOperand(rest, venvOptions)[0] ?? '.venv'
    search.created.add(resolve(search.shell.directory, path))
  } else if (/^pip[\d.]*$/.test(tool) && /^((un)?install|sync)$/.test(fromOperand(rest)[0] ?? '')) {
    followPip(search, program, rest)
  } else if (isPython && runsInstaller(args)) {
    followPip(search, program, args)
  } else if ((name === 'R' || name === 'Rscript') && installsRPackages(search, args)) {
    reportChange(search, pathOfKind(search, rLibraryKind) ?? prefixOf(search, program))
  }
}

function runsInstaller(args: readonly string[]): boolean {
  const [script = '', ...commands] = fromOperand(args, /^-[WX]$/)
  return basename(script) === 'setup.py' && commands.some((one) => /^(install|develop)$/.test(one))
}

function followPip(search: Search, program: string, args: readonly string[]): void {
  if (args.some((word) => otherDestination.test(word))) return
  const { active, directory } = search.shell
  const isUv = basename(program) === 'uv'
  const isNew = active[0] !== undefined && (!exists(active[0]) || isCreated(search, active[0]))
  if (isNew && !program.includes('/')) return
  const prefix = isUv ? (active[0] ?? join(directory, '.venv')) : prefixOf(search, program)
  if (prefix !== undefined && isCreated(search, prefix)) return
  const isOwnPrefix = prefix !== undefined && (isEnvironment(prefix) || isFound(search, prefix))
  // pip falls back to the user's library if it cannot write to the interpreter's.
  const usesUserSite = args.includes('--user') || !isOwnPrefix
  reportChange(search, usesUserSite ? pathOfKind(search, userSiteKind) : prefix)
}

function installsRPackages({ shell }: Search, args: readonly string[]): boolean {
  if (args[0] === 'CMD' && args[1] === 'INSTALL')
    return !args.some((one) => /^(-l|--library)/.test(one))
  const sources = args.map((word) =>
    /\.[Rr]$/.test(word) ? textOf(resolve(shell.directory, word)) : word,
  )
  const lines = sources.flatMap((source) => source.replaceAll(/#.*/g, '').split('\n'))
  // `if (!require(x)) install.packages(x)` installs nothing after the script has run once.
  return lines.some(
    (line, at) =>
      rInstaller.test(line) &&
      !lines.slice(Math.max(0, at - 2), at + 1).some((one) => /\bif\s*\(/.test(one)),
  )
}

function prefixOf(search: Search, program: string): string | undefined {
  const path = programPath(search, program)
  return path && dirname(dirname(path))
}

function pathOfKind({ installations }: Search, kind: string): string | undefined {
  return [...installations.values()].find((one) => one.kind === kind)?.path
}

function reportChange(search: Search, path: string | undefined): void {
  if (path !== undefined && (isFound(search, path) || isEnvironment(path))) {
    addReadOnlyObstacle(search, path)
  }
}
