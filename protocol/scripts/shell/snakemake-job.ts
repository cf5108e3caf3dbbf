// Reads the files that Snakemake declares for a step: the `properties` line of its job script, and
// the files for which the step waits.

import { textAt } from './arguments.ts'
import { linesOfFiles } from './command-output.ts'
import { reportExamined } from './conditions.ts'
import { statusOf } from './file-lookup.ts'
import { reportPaths } from './report-paths.ts'
import type { Shell } from './shell-state.ts'
import type { Values } from './values.ts'

interface Declaration {
  readonly line: number
  readonly inputs: Values
  readonly outputs: Values
  readonly logs: Values
  /** Undefined for a group of steps, which does not list its inner outputs. */
  readonly rule: unknown
}

const input = { use: 'read', isPath: true } as const
const recordNameLengthMax = 254
const recordBytesMax = 1024 * 1024
const recordsReadMax = 1_000

export function declarationOf(script: string): Declaration | undefined {
  const match = /^# properties = (\{.*)/m.exec(script)
  const properties = match && parsed(match[1] ?? '')
  if (!match || typeof properties !== 'object' || properties === null) return undefined
  if (!('input' in properties && 'output' in properties)) return undefined
  const listed = (key: string): Values => {
    const value: unknown = Reflect.get(properties, key)
    return Array.isArray(value) ? value.filter((one) => typeof one === 'string') : []
  }
  const line = script.slice(0, match.index).split('\n').length
  const outputs = listed('output')
  return {
    line,
    inputs: listed('input'),
    outputs,
    logs: listed('log'),
    rule: Reflect.get(properties, 'rule'),
  }
}

function parsed(json: string): unknown {
  try {
    return JSON.parse(json)
  } catch {
    return undefined
  }
}

/** Returns the file in which Snakemake records how an output was created. */
function recordOf(output: string): string {
  const bytes = Array.from(new TextEncoder().encode(output), (byte) => String.fromCharCode(byte))
  const name = btoa(bytes.join('')).replaceAll('+', '-').replaceAll('/', '_')
  const directories = new RegExp(`.{${recordNameLengthMax}}(?=.)`, 'g')
  return `.snakemake/metadata/${name.replaceAll(directories, '@$&/')}`
}

/**
 * Call this after the script is interpreted, which determines the directory of the step.
 *
 * @returns that directory, if the step needs no records other than those of its outputs
 */
export function reportDeclaredFiles(
  start: Shell,
  { line, inputs, outputs, logs, rule }: Declaration,
): string | undefined {
  const { request, commands, lookup } = start.scanner
  const step = [...commands.values()].find(({ words }) => words.includes('snakemake'))
  const directory = [step?.directory ?? request.directory]
  const shell = { ...start, directory, origin: { file: '', line } }
  reportPaths(shell, inputs, input)
  const records = rule === undefined ? [] : outputs.map(recordOf)
  reportPaths(shell, [...outputs, ...logs, ...records], { use: 'write', isPath: true })
  // A step repeats earlier steps of its own rule, unless their records show that they are current.
  const isOfSameRule = (path: string): boolean => {
    const record = `${directory[0]}/${recordOf(path)}`
    const status = statusOf(lookup, record)
    if (!status?.isFile()) return false
    if (status.size > recordBytesMax) return true
    return lookup.files.textOf(record)?.includes(`"rule": ${JSON.stringify(rule)}`) === true
  }
  const needsOthers =
    rule === undefined || inputs.length > recordsReadMax || inputs.some(isOfSameRule)
  return needsOthers ? undefined : directory[0]
}

/** Reports the arguments that have a special meaning, and returns the others. */
export function reportSnakemakeArguments(shell: Shell, args: readonly Values[]): readonly Values[] {
  let option = ''
  return args.filter((values, at) => {
    if (textAt(args, at).startsWith('-')) option = textAt(args, at)
    else if (option === '--wait-for-files') reportPaths(shell, values, input)
    else if (option === '--wait-for-files-file') {
      reportPaths(shell, [...values, ...linesOfFiles(shell, values)], input)
    } else if (/^(-d|--directory|--[\w-]+-(path|prefix))$/.test(option)) {
      for (const value of values) reportExamined(shell, value)
    } else return !/^(-s|--snakefile|--target-jobs|--allowed-rules)$/.test(option)
    return false
  })
}
