// [INHERIT-10] Finds the directories that a job must not start with, because its script would end
// at a failed `mkdir`. Only the simple commands at the start of a script are considered.

import { parseShell } from './syntax/parse-shell.ts'
import type { Statement, Word } from './syntax/shell-syntax.ts'

interface Step {
  readonly statement: Statement
  /** Undefined if that depends on `set -e`. */
  readonly isFatal?: boolean
}

const shell = /(^|[/ ])(ba|da|k|z)?sh(\s|$)/
const exitsOnError = /\s(-[a-z]*e[a-z]*|-[a-z]*o errexit)(\s|$)/
/** After these, a directory may be gone, or its name may refer to another one. */
const unpredictable = /^(cd|pushd|rm|rmdir|mv|find|make|eval|exit)$|\0/
const plainPath = /^\w[\w.+-]*(\/\w[\w.+-]*)*$/

export function createdDirectories(job: {
  readonly script: string
  readonly args: readonly string[]
}): string[] {
  if (![job.script, ...job.args].some((text) => text.includes('mkdir'))) return []
  const script = /^.*\nexec "\$@"\n$/.test(job.script) ? commandScript(job.args) : job.script
  const shebang = /^#!.*/.exec(script)?.[0] ?? 'sh'
  if (!shell.test(shebang)) return []
  let isStrict = exitsOnError.test(shebang)
  const [created, mentioned] = [new Set<string>(), new Set<string>()]
  for (const { statement, isFatal } of stepsOf(parseShell(script).body, true)) {
    if (statement.kind !== 'simple') break
    const words = statement.words.map(textOf)
    const [program = '', ...args] = words.filter((word) => !/^\w+=/.test(word))
    if (unpredictable.test(program)) break
    if (program === 'set') {
      isStrict =
        (isStrict || exitsOnError.test(words.join(' '))) && !args.some((arg) => arg.startsWith('+'))
    }
    if (program === 'mkdir' && (isFatal ?? isStrict) && !args.some((arg) => /^[-\0]/.test(arg))) {
      for (const path of args.map((arg) => arg.replaceAll(/^\.\/|\/$/g, ''))) {
        if (plainPath.test(path) && !mentioned.has(path.split('/').at(-1)!)) created.add(path)
      }
    }
    const all = [...words, ...statement.redirections.map(({ target }) => textOf(target))]
    for (const name of all.flatMap((word) => word.split(/[/=]/))) mentioned.add(name)
  }
  return [...created]
}

/** Returns the script that is equivalent to `submit -- COMMAND`. */
function commandScript(args: readonly string[]): string {
  if (args[0] === 'mkdir') return args.map((arg) => JSON.stringify(arg)).join(' ')
  const at = args.findIndex((arg) => /^-[a-z]*c[a-z]*$/.test(arg))
  return at > 0 && shell.test(args[0]!)
    ? `#!/${args.slice(0, at + 1).join(' ')}\n${args[at + 1] ?? ''}`
    : ''
}

function stepsOf(statement: Statement, isLast: boolean): Step[] {
  if (statement.kind === 'list') {
    return statement.items.flatMap((one, at, all) => stepsOf(one, isLast && at === all.length - 1))
  }
  if (statement.kind !== 'andOr') return [{ statement, ...(isLast && { isFatal: true }) }]
  const { first, rest } = statement
  const final = rest.at(-1)
  const exits = final?.isAnd === false && /^exit( [1-9]|$)/.test(commandOf(final.body))
  const chain = exits ? rest.slice(0, -1) : rest
  if (chain.some(({ isAnd }) => !isAnd)) return [{ statement }]
  return [first, ...chain.map(({ body }) => body)].map((one, at) => ({
    statement: one,
    // Without its `cd`, the rest of the script would run in the wrong directory.
    isFatal: isLast || exits || commandOf(chain[at]?.body).startsWith('cd '),
  }))
}

function commandOf(statement: Statement | undefined): string {
  return statement?.kind === 'simple' ? statement.words.map(textOf).join(' ') : ''
}

/** An expansion becomes a null character. */
function textOf(word: Word): string {
  return word.map((part) => (part.kind === 'text' ? part.text : '\0')).join('')
}
