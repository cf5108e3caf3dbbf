// Follows the directories that a script adds to the search path of modules. A user's modulefiles are
// sent with the software that they name. The site's are not, because each host has its own.

import { isOwnModuleDirectory, requiredModules } from '../script-modules.ts'
import { entriesOf, isFile, markIncomplete, statusOf, textOf } from './file-lookup.ts'
import { absoluteForms, reportPath } from './report-paths.ts'
import { itemsOf, type Shell } from './shell-state.ts'
import { isFixed, onlyValue } from './values.ts'

const directoriesMax = 32
const versionsMax = 32
/** The home directory as Tcl and Lua spell it, with the operator that appends a string in Lua. */
const homeExpression =
  /\$(?:::)?env\(HOME\)|\$\{?HOME\}?|os\.getenv\(["']HOME["']\)(?: *(\.\.|,) *["'])?/g
const absolutePath = /(?<=^|[\s"'{:])\/[\w.+@/-]+/gm

export function reportModuleDirectory(shell: Shell, value: string): void {
  const { lookup, request, moduleDirectories } = shell.scanner
  for (const path of absoluteForms(shell, value).filter(isFixed)) {
    const status = statusOf(lookup, path)
    const isOwn = status !== undefined && status.uid === lookup.files.uid
    if (!isOwn && !isOwnModuleDirectory(path, request.env['HOME'])) continue
    reportPath(shell, path, { use: 'search' })
    if (moduleDirectories.size < directoriesMax) moduleDirectories.add(path)
  }
}

export function reportModuleCommand(
  shell: Shell,
  program: string,
  operands: readonly string[],
): void {
  const [action, ...rest] = operands
  if (action === 'use') return rest.forEach((value) => reportModuleDirectory(shell, value))
  if (!operands.every(isFixed)) return
  const { moduleDirectories, siteModules } = shell.scanner
  const isLoad = action === 'load' || action === 'add'
  for (const name of isLoad ? rest : requiredModules(`${program} ${operands.join(' ')}`)) {
    if (/^use[.-]own$/.test(name)) reportModuleDirectory(shell, `${homeOf(shell)}/privatemodules`)
    else if (moduleDirectories.size > 0 && !followModuleFiles(shell, name)) {
      for (const one of requiredModules(`module load ${name}`)) siteModules.add(one)
    }
  }
}

/** Returns whether the user's directories have this module. */
function followModuleFiles(shell: Shell, name: string): boolean {
  const { lookup, moduleDirectories } = shell.scanner
  const files = [...moduleDirectories]
    .map((directory) => `${directory}/${name}`)
    .flatMap((path) => [
      path,
      `${path}.lua`,
      ...entriesOf(lookup, path)
        .slice(0, versionsMax)
        .map((version) => `${path}/${version}`),
    ])
    .filter((path) => isFile(lookup, path))
  for (const file of files) {
    const text = (textOf(lookup, file) ?? '')
      .replaceAll(/^\s*(#|--).*/gm, '')
      .replaceAll(
        homeExpression,
        (_, operator) => ` ${homeOf(shell)}${operator === ',' ? '/' : ''}`,
      )
    const paths = (text.match(absolutePath) ?? []).filter(
      (path) => path !== shell.scanner.request.env['HOME'] && statusOf(lookup, path),
    )
    for (const path of paths) reportPath(shell, path, { use: 'search' })
    if (paths.length === 0 && /pend[-_]path/.test(text)) {
      markIncomplete(lookup, `${file} computes the path of its software`)
    }
  }
  return files.length > 0
}

function homeOf(shell: Shell): string {
  return onlyValue(itemsOf(shell, 'HOME')?.[0] ?? []) ?? ''
}
