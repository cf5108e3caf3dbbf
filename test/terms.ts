// Rejects nonstandard phrases in docs, comments and messages, and names the standard term.
// Code spans are exempt, so that text can quote a released name. So are the strings on a line of a test
// that ends with `// verbatim`: released text, seeds and samples of violations. docs/internals/style.md has the short table.

import { lineAt, pieces } from './source-text.ts'

/** A pattern, in which a space also matches a line break, and the term to write instead. */
const phrases: readonly (readonly [pattern: string, standard: string])[] = [
  ['hand(s|ed|ing)? (it |them |(a |the )?jobs? )?in', 'submit'],
  ['graphics processors?', 'GPU'],
  ['processor time', 'CPU time'],
  ['(?<!gridnode |[[#]|alias: )(people(?! =)|persons?)', 'user'],
  ['whoever|somebody|everybody|anybody', 'the name of the actor'],
  ['questions?', 'request, query or parameters'],
  ['(an|the|its|their|no) answers?', 'response'],
  ['(is|are|was|were|be|been) told|tells? of', 'notified, reported or sent'],
  ['(is|are|was|were|be|been) said', 'issued or reported'],
  ['heard', 'received or last seen'],
  ['(its|their|own) words|in words', 'message, reason or text'],
  ['(the|of|as|two|are|all|such) texts', 'strings'],
  ['wish(es|ed)?', 'constraint, option or change'],
  ['(an|of|its|their|the) orders|an order', 'control command'],
  ['books', 'accounting or ledger'],
  ['figures', 'metrics, capacity or results'],
  ['(no|has|have|is|enough|makes?|the|more) room|room (for|in|to)', 'capacity or free space'],
  ['doors?', 'interface, listener or handler'],
  ['chance', 'randomness'],
  ['strangers?', 'non-member or unauthenticated client'],
  ['mend(s|ed|ing)?', 'fix'],
  ['anew', 'again or restart'],
  ['dear(er|est)?', 'expensive'],
  [
    '(makes?|making|made) (a|the) (new )?(site|key|file|directory|token)(?! [\\w-]+(able|ible|only)\\b| system)',
    'create',
  ],
  ['(go|goes|went|going|gone) on', 'continue'],
  ['(takes?|taken|took|taking) (it |them |tasks |a hold )?back', 'revoke or recall'],
  ['(gives?|given|gave|giving) (it |them |tasks )?back', 'return or release'],
  ['pass(es|ed|ing)? over', 'ignore or skip'],
  ['counts? (over|now|from the next)', 'overrides or takes effect'],
  ['(stands?|lies?) in', 'is in'],
  ['(is|are|was|were) away', 'is down or is unreachable'],
  ['(a|each|next|last) look', 'poll or check'],
  ['so many|for so long|at the most(?! (expensive|recent))', 'this many, for this long or at most'],
  ['own program', 'pricing program'],
  ['kept (its|their) word', 'reliability'],
  ['(out of|back into) work', 'drain or resume'],
  ['(go|goes|went) along', 'input files'],
  ['under way', 'in progress'],
]

const gap = String.raw`\s+`
const rules = phrases.map(([pattern, standard]) => ({
  // Neighboring punctuation marks a name: a path, an option, a config key or a reason code.
  pattern: new RegExp(
    String.raw`(?<![\w/.\\-])(?:${pattern.replaceAll(' ', gap)})(?![\w/-]|\.\w)`,
    'gi',
  ),
  standard,
}))

/** Files that quote released messages, are signed bytes or list the phrases. */
const exempt = [
  'test/terms.ts',
  'node/migrations/market-records.ts',
  'test/vectors/ledger/examples.md',
]

/** Returns one line for each nonstandard phrase in a Markdown or source file. */
export function termViolations(path: string, source: string): string[] {
  if (exempt.includes(path)) return []
  const text = proseOf(path, source)
  return rules.flatMap(({ pattern, standard }) =>
    [...text.matchAll(pattern)].map(
      (match) =>
        `${path}:${lineAt(source, match.index)}: write ${standard} ` +
        `(${match[0].replaceAll(/\s+/g, ' ')})`,
    ),
  )
}

const blank = (text: string): string => text.replaceAll(/[^\n]/g, ' ')
const withoutCodeSpans = (text: string): string =>
  text.replaceAll(/`[^`\n]*`/g, (span) => '_'.repeat(span.length))

function isVerbatim(source: string, position: number): boolean {
  return source.slice(position, source.indexOf('\n', position)).endsWith('// verbatim')
}

/** Blanks everything but prose, and preserves positions. */
function proseOf(path: string, source: string): string {
  if (path.endsWith('.md')) return withoutCodeSpans(source)
  if (/^node\/.*\.(sh|awk|py)$/.test(path)) return withoutCodeSpans(source).replaceAll('#', ' ')
  if (!/\.tsx?$/.test(path)) return ''
  let prose = ''
  for (const { kind, start, end } of pieces(source, path)) {
    const piece = source.slice(start, end)
    // A string without a space is a name or a code.
    if (kind === 'regex' || !piece.includes(' ')) continue
    if (kind !== 'comment' && path.startsWith('test/') && isVerbatim(source, end)) continue
    prose += blank(source.slice(prose.length, start))
    prose +=
      kind === 'comment' ? withoutCodeSpans(piece).replaceAll(/^ *(\/\/|\*)/gm, blank) : piece
  }
  return prose
}
