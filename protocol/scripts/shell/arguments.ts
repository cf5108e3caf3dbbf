// Separates the options of a command from its operands.

import type { Values } from './values.ts'

export interface Arguments {
  /** The options with their dashes. Combined options such as `-rf` are listed separately. */
  readonly options: ReadonlyMap<string, readonly Values[]>
  readonly operands: readonly Values[]
}

/** Returns the first possible value of a field, which stands for all in the syntax of a command. */
export function textAt(fields: readonly Values[], at: number): string {
  return fields[at]?.[0] ?? ''
}

/**
 * Parses arguments as GNU programs do.
 *
 * @param valued the options that take a value, separated by spaces
 */
export function parseArguments(args: readonly Values[], valued = ''): Arguments {
  const takesValue = (option: string): boolean => ` ${valued} `.includes(` ${option} `)
  const options = new Map<string, Values[]>()
  const operands: Values[] = []
  const add = (option: string, values?: Values): void => {
    if (!options.has(option)) options.set(option, [])
    if (values) options.get(option)?.push(values)
  }
  for (let at = 0; at < args.length; at++) {
    const field = args[at] ?? []
    const text = textAt(args, at)
    const after = (length: number): Values => field.map((value) => value.slice(length))
    if (text === '--') return { options, operands: [...operands, ...args.slice(at + 1)] }
    if (!text.startsWith('-') || text === '-') operands.push(field)
    else if (text.startsWith('--')) {
      const [option = ''] = text.split('=', 1)
      if (option !== text) add(option, after(option.length + 1))
      else add(option, takesValue(option) ? args[++at] : undefined)
    } else {
      for (let index = 1; index < Math.min(text.length, 16); index++) {
        const option = `-${text.charAt(index)}`
        if (!takesValue(option)) add(option)
        else {
          add(option, index + 1 < text.length ? after(index + 1) : args[++at])
          break
        }
      }
    }
  }
  return { options, operands }
}

export function valuesOf({ options }: Arguments, ...names: readonly string[]): Values {
  return names.flatMap((name) => options.get(name)?.flat() ?? [])
}

export function hasOption({ options }: Arguments, ...names: readonly string[]): boolean {
  return names.some((name) => options.has(name))
}

/** The options with values of the programs that filter text. */
export const filterOptions: Readonly<Record<string, string>> = {
  sed: '-e -f --expression --file',
  awk: '-F -v -f -e',
  grep: '-e -f -m -A -B -C --regexp --file --include --exclude',
  jq: '-f --indent',
  cut: '-d -f -c -b',
  head: '-n -c',
  tail: '-n -c',
  sort: '-k -t -o -T -S',
  paste: '-d',
  join: '-t -o -e -a -v -j -1 -2',
  column: '-s -o',
}

/** Returns the name under which the scan knows a variant such as `gawk` or `egrep`. */
export function filterName(program: string): string {
  return program.replace(/^[gmn](?=awk$)|^(?:z|[ef])(?=grep$)/, '')
}
