// Renames the config sections, keys and values that versions up to 0.7.0 accepted under a former
// name, and drops the removed keys. config-files.ts stores the result where it may. Any other file
// is converted each time it is read, because its owner, such as Ansible, can install it again.
//
// Invariant: comments, spacing and line numbers stay as they are.

import type { AST } from 'toml-eslint-parser'
import { parseToml, spliced, TomlProblem, type Path, type Statement } from '../config/toml.ts'
import { Problem } from '../system/failure.ts'

type Renaming = readonly [parent: string, former: string, current: string]

/** `parent` is the current path of a table, in which `NAME` matches any name. */
export const formerKeys: readonly Renaming[] = [
  ['', 'people', 'users'],
  ['', 'person', 'user'],
  ['attributes', 'memory_kept_by', 'memory_enforcement'],
  ['console', 'frames', 'frame_ancestors'],
  ['console', 'others', 'job_visibility'],
  ['console', 'stay', 'session_lifetime'],
  ['data', 'from', 'allow'],
  ['data', 'never', 'deny'],
  ['failover', 'after', 'timeout'],
  ['market', 'bidder_fails', 'bidder_fallback'],
  ['notify', 'run', 'program'],
  ['notify', 'site', 'admin_addresses'],
  ['price.NAME', 'for', 'job_type'],
  ['project.NAME', 'beyond', 'on_exhaustion'],
  ['project.NAME', 'each', 'per_user_limit'],
  ['project.NAME', 'gets', 'allocation'],
  ['project.NAME', 'of', 'authority'],
  ['project.NAME', 'over', 'overdraft'],
  ['project.NAME', 'people', 'members'],
  ['queues', 'age_points', 'age_weight'],
  ['queues', 'fair_half_life', 'fair_share_half_life'],
  ['queues', 'fair_points', 'fair_share_weight'],
  ['queues', 'owners', 'user_priority'],
  ['queues', 'urgent', 'urgent_threshold'],
  ['queues', 'urgent_for', 'urgent_timeout'],
  ['rentals', 'ahead', 'lead_time_max'],
  ['rentals', 'soonest', 'lead_time_min'],
  ['scheduler', 'licence_complexes', 'license_complexes'],
  ['scheduler', 'licences', 'licenses'],
  ['scheduler', 'sandbox_show', 'sandbox_paths'],
  ['user.NAME', 'beyond', 'on_exhaustion'],
  ['user.NAME', 'gets', 'allocation'],
  ['user.NAME', 'over', 'overdraft'],
  ['users', 'beyond', 'on_exhaustion'],
  ['users', 'gets', 'allocation'],
  ['users', 'over', 'overdraft'],
  ['users', 'own_work', 'local_price_factor'],
]

/** `parent` is the current path of a key. */
export const formerValues: readonly Renaming[] = [
  ['project.NAME.on_exhaustion', 'slow', 'deprioritize'],
  ['user.NAME.on_exhaustion', 'slow', 'deprioritize'],
  ['users.on_exhaustion', 'slow', 'deprioritize'],
]

/** Keys that no longer have an effect, each with what applies instead. */
const removedKeys: Readonly<Record<string, string>> = {
  'scheduler.sandbox_view': 'tasks see only software and scheduler.sandbox_paths',
}

interface Converted {
  readonly file: string
  readonly text: string
  /** The changes, such as `line 7: gets to allocation`. Absent if there is none. */
  readonly renamed?: readonly string[]
  /** The lines with keys that have no effect. Absent if there is none. */
  readonly removed?: readonly string[]
}

interface Edit {
  readonly range: AST.Range
  readonly text: string
  readonly note: string
  readonly kind?: 'removed'
}

/**
 * Leaves invalid TOML unchanged, for the config's parser to report.
 * @throws Problem if the file has both names of a key
 */
export function withCurrentNames(file: string, text: string): Converted {
  const statements = statementsOf(text)
  const dropped = redundantSections(file, statements)
  const edits = statements.flatMap((one) =>
    dropped.has(one) ? commentOut(one) : (removal(text, one) ?? renamings(one)),
  )
  const { renamed, removed } = Object.groupBy(edits, ({ kind }) => kind ?? 'renamed')
  return {
    file,
    text: edits.reduceRight((edited, edit) => spliced(edited, edit.range, edit.text), text),
    ...(renamed && { renamed: renamed.map(({ note }) => note) }),
    ...(removed && { removed: removed.map(({ note }) => note) }),
  }
}

/** Returns the warnings about the former names and the removed keys of a file. */
export function renamingAdvice({ file, renamed, removed = [] }: Converted): string[] {
  const ignored = removed.map((note) => `${file}, ${note}`)
  if (!renamed) return ignored
  const more = renamed.length > 20 ? `; and ${renamed.length - 20} more` : ''
  return [
    `${file} uses former names, which still apply; change ${renamed.slice(0, 20).join('; ')}${more}`,
    ...ignored,
  ]
}

function statementsOf(text: string): readonly Statement[] {
  try {
    return parseToml(text).statements
  } catch (error) {
    if (error instanceof TomlProblem) return []
    throw error
  }
}

function renamings({ path, node }: Statement): Edit[] {
  const current = currentPath(path)
  const { keys } = node.key
  // The path of a `[[table]]` has indices that its key lacks. No former name is in such a table.
  if (node.type === 'TOMLTable' && keys.length !== path.length) return []
  const edits = keys.flatMap((key, at) => {
    const depth = path.length - keys.length + at
    return path[depth] === current[depth] ? [] : [renaming(key, path[depth]!, current[depth]!)]
  })
  if (node.type === 'TOMLTable' || node.value.type !== 'TOMLValue') return edits
  const { value } = node.value
  const renamed = currentName(formerValues, current, value)
  return renamed ? [...edits, renaming(node.value, JSON.stringify(value), `"${renamed}"`)] : edits
}

function renaming({ range, loc }: AST.TOMLNode, former: string, text: string): Edit {
  return { range, text, note: `line ${loc.start.line}: ${former} to ${text}` }
}

function commentOut({ path, node: { range, loc } }: Statement): Edit {
  const note = `line ${loc.start.line}: the empty [${path.join('.')}] to a comment`
  return { range: [range[0], range[0]], text: '#', note }
}

function removal(text: string, { path, node }: Statement): Edit | undefined {
  const name = path.join('.')
  if (node.type === 'TOMLTable' || !Object.hasOwn(removedKeys, name)) return undefined
  const { range, loc, parent } = node
  const note = `line ${loc.start.line}: ${name} is ignored; ${removedKeys[name]}`
  if (parent.type !== 'TOMLInlineTable') {
    return { range, text: text.slice(...range).replaceAll(/^/gm, '# '), note, kind: 'removed' }
  }
  // A comma goes with it.
  const at = parent.body.indexOf(node)
  const [before, after] = [parent.body[at - 1]?.range[1], parent.body[at + 1]?.range[0]]
  const removed: AST.Range =
    after === undefined ? [before ?? range[0], range[1]] : [range[0], after]
  return { range: removed, text: '', note, kind: 'removed' }
}

/** Returns the empty sections that the file also has under their other name. @throws Problem */
function redundantSections(file: string, statements: readonly Statement[]): Set<Statement> {
  const uses = statements.flatMap((statement) => {
    const current = currentPath(statement.path)
    return current.map((name, at) => ({
      statement,
      name,
      current: JSON.stringify(current.slice(0, at + 1)),
      written: statement.path.slice(0, at + 1).join('.'),
      isEmpty: at === current.length - 1 && isEmptySection(statement),
    }))
  })
  const redundant = new Set<Statement>()
  for (const same of Map.groupBy(uses, ({ current }) => current).values()) {
    if (same.every(({ written }) => written === same[0]!.written)) continue
    const [first, ...others] = same.filter(({ isEmpty }) => !isEmpty)
    const second = others.find(({ written }) => written !== first!.written)
    if (first && second) {
      const [here, there] = [second, first].map(({ statement }) => statement.node.loc.start.line)
      const what = `same as ${first.written} on line ${there}; use only the name ${first.name}`
      throw new Problem('config', `${file}:${here}: ${second.written}: ${what}`)
    }
    const kept = (first ?? same[0]!).written
    for (const { written, statement } of same) if (written !== kept) redundant.add(statement)
  }
  return redundant
}

function isEmptySection({ node }: Statement): boolean {
  if (node.type === 'TOMLTable') return node.body.length === 0
  const { value, parent, loc } = node
  const hasOwnLine = parent.type !== 'TOMLInlineTable' && loc.start.line === loc.end.line
  return hasOwnLine && value.type === 'TOMLInlineTable' && value.body.length === 0
}

export function currentPath(path: Path): Path {
  const current: string[] = []
  for (const name of path) current.push(currentName(formerKeys, current, name) ?? name)
  return current
}

function currentName(table: readonly Renaming[], parent: Path, name: unknown): string | undefined {
  return table.find(([pattern, former]) => former === name && matches(pattern, parent))?.[2]
}

function matches(pattern: string, path: Path): boolean {
  const parts = pattern === '' ? [] : pattern.split('.')
  return (
    parts.length === path.length && parts.every((part, at) => part === 'NAME' || part === path[at])
  )
}
