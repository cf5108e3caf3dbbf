// Reads the files that Snakemake declares for a step: the `properties` line of its job script, and
// the files for which the step waits.

import { attempt } from '../local-paths.ts'
import { textAt } from './arguments.ts'
import { linesOfFiles } from './command-output.ts'
import { reportExamined } from './conditions.ts'
import { reportPaths } from './report-paths.ts'
import type { Shell } from './shell-state.ts'
import type { Values } from './values.ts'

interface Declaration {
  readonly line: number
  readonly inputs: Values
  readonly outputs: Values
}

const input = { use: 'read', isPath: true } as const

export function declarationOf(script: string): Declaration | undefined {
  const match = /^# properties = (\{.*)/m.exec(script)
  const properties = match && attempt((): unknown => JSON.parse(match[1] ?? ''))
  if (!match || typeof properties !== 'object' || properties === null) return undefined
  if (!('input' in properties && 'output' in properties)) return undefined
  const listed = (key: string): Values => {
    const value: unknown = Reflect.get(properties, key)
    return Array.isArray(value) ? value.filter((one) => typeof one === 'string') : []
  }
  const line = script.slice(0, match.index).split('\n').length
  return { line, inputs: listed('input'), outputs: [...listed('output'), ...listed('log')] }
}

/** Call this after the script is interpreted, which determines the directory of the step. */
export function reportDeclaredFiles(start: Shell, { line, inputs, outputs }: Declaration): void {
  const { request, commands } = start.scanner
  const step = [...commands.values()].find(({ words }) => words.includes('snakemake'))
  const directory = [step?.directory ?? request.directory]
  const shell = { ...start, directory, origin: { file: '', line } }
  reportPaths(shell, inputs, input)
  reportPaths(shell, outputs, { use: 'write', isPath: true })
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
