// Records the calls of `module`, and follows the directories that a script adds to its search path.
// A user's modulefiles are sent with the software that they name.

import { repositoryAt } from '../../rules/jobs/platform/cvmfs.ts'
import { entriesOf, isFile, markIncomplete, spend, statusOf, textOf } from './file-lookup.ts'
import { absoluteForms, reportPath } from './report-paths.ts'
import { itemsOf, type Shell, type Streams } from './shell-state.ts'
import { displayed, isFixed, onlyValue, unknown, type Values } from './values.ts'

const directoriesMax = 32
const versionsMax = 32
/** The home directory as Tcl and Lua spell it, with the operator that appends a string in Lua. */
const homeExpression =
  /\$(?:::)?env\(HOME\)|\$\{?HOME\}?|os\.getenv\(["']HOME["']\)(?: *(\.\.|,) *["'])?/g
const absolutePath = /(?<=^|[\s"'{:])\/[\w.+@/-]+/gm
const userDirectory = /\/(?:home\w*|users?|u|scratch\w*|work|projects?)\//
/** `ml NAME` loads a module, unless NAME is one of these commands. */
const actions = new Set(
  (
    'add av avail del delete describe disable display help is-avail is-loaded key keyword li list ' +
    'load load-any overview purge r refresh reset restore rm s save savelist show spider sw swap ' +
    'switch try-add try-load unload unuse update use whatis'
  ).split(' '),
)

export function reportModuleDirectory(shell: Shell, value: string): void {
  const { lookup, request, moduleDirectories, moduleCalls } = shell.scanner
  const paths = absoluteForms(shell, value).filter(isFixed)
  if (paths.length === 0 && value !== '') moduleDirectories.add(unknown)
  reportSoftwareStack(shell, paths)
  for (const path of paths) {
    const status = statusOf(lookup, path)
    const isOwn = status !== undefined && status.uid === lookup.files.uid
    const isUsers = [request.env['HOME'], request.directory].some((one) =>
      `${path}/`.startsWith(`${one}/`),
    )
    const mayBeOwn = isOwn || isUsers || userDirectory.test(path)
    moduleCalls.push({
      ...shell.origin,
      action: 'use',
      name: path,
      isFailureHandled: false,
      mayBeOwn,
    })
    if (!mayBeOwn) continue
    reportPath(shell, path, { use: 'search' })
    moduleDirectories.add(request.files && moduleDirectories.size < directoriesMax ? path : unknown)
  }
}

/** [PLATFORM-7] A repository may provide modules that no site lists. */
export function reportSoftwareStack({ scanner }: Shell, paths: Values): void {
  if (paths.some((path) => repositoryAt(path) !== undefined)) scanner.moduleDirectories.add(unknown)
}

export function reportModuleCommand(
  shell: Shell,
  program: string,
  operands: readonly Values[],
  { isFailureHandled = false }: Streams,
): void {
  const { moduleDirectories, moduleCalls, lookup } = shell.scanner
  const first = operands[0]?.[0] ?? ''
  const isImplied = program === 'ml' && !actions.has(first)
  const isSwap = /^(sw|swap|switch)$/.test(first)
  const action = isImplied || isSwap || first === 'add' ? 'load' : first
  const names = operands
    .slice(isImplied ? 0 : 1)
    .slice(isSwap ? -1 : 0)
    .flat()
  if (!spend(lookup, 'words', names.length)) return
  if (action === 'use') return names.forEach((value) => reportModuleDirectory(shell, value))
  const call = { ...shell.origin, action, isFailureHandled }
  if (names.length === 0) moduleCalls.push({ ...call, name: '', mayBeOwn: false })
  const replaced = operands.length > 2 ? operands[1]![0] : names[0]?.split('/', 1)[0]
  if (isSwap && replaced)
    moduleCalls.push({ ...call, action: 'unload', name: displayed(replaced), mayBeOwn: false })
  for (const name of names) {
    if (action === 'load' && /^use[.-]own$/.test(name)) {
      reportModuleDirectory(shell, `${homeOf(shell)}/privatemodules`)
      continue
    }
    const mayBeOwn =
      action === 'load' &&
      moduleDirectories.size > 0 &&
      (!isFixed(name) || followModuleFiles(shell, name) || moduleDirectories.has(unknown))
    moduleCalls.push({ ...call, name: displayed(name), mayBeOwn })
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
