// The project's static rules, as one pure function from a file to its violations. tidy.test.ts runs
// it on the tree and shows that each rule rejects a sample. The formatter owns the layout.

import { posix } from 'node:path'
import { schedulerKinds } from '../protocol/rules/jobs/platform/scheduler-traits.ts'
import { importViolations } from './import-rules.ts'
import { codeOf, lineAt, masked, pieces } from './source-text.ts'
import { termViolations } from './terms.ts'

const linesMax = { source: 500, test: 700 }
const headLinesMax = 12

interface Pattern {
  readonly pattern: RegExp
  readonly message: string
  /** Path prefixes to which the rule applies; by default, all paths. */
  readonly only?: readonly string[]
  /** Path prefixes that are exempt. */
  readonly not?: readonly string[]
}

const randomnessSources = ['node/system/entropy.ts', 'node/site/identity.ts']

/** Matched against code only: comments, strings, templates and regular expressions are blanked. */
const codePatterns: readonly Pattern[] = [
  {
    pattern: /(?<![.\w$])class\b(?!\s*[:(?])/g,
    message: 'no classes in protocol/: data and functions',
    only: ['protocol/'],
    not: ['protocol/base/assert.ts'],
  },
  ...pure(/(?<![.\w$])this\b/g, 'no this in protocol/'),
  // Verification reads files through an asynchronous interface.
  ...pure(/(?<![.\w$])(async|await|Promise)\b/g, 'protocol/ is synchronous', [
    'protocol/accounting/verify/',
  ]),
  ...pure(
    /(?<![.\w$])(setTimeout|setInterval|setImmediate|queueMicrotask)\b/g,
    'protocol/ is synchronous',
  ),
  ...pure(
    /(?<![.\w$])(performance\b|Temporal\b(?!\.(?!Now\b)\w)|Date\.now\b|Date\(\s*\))/g,
    'time comes into protocol/ with the event',
  ),
  // `Date` also reads the machine's time zone. This file uses it only in UTC.
  ...pure(/(?<![.\w$])Date\b(?!\.now\b|\(\s*\))/g, 'use base/months.ts or Temporal in protocol/', [
    'protocol/base/months.ts',
  ]),
  ...pure(
    /(?<![.\w$])(process|globalThis|console|fetch|crypto)\b(?!\s*[:?])/g,
    'protocol/ performs no I/O',
  ),
  ...pure(/\.(sort|toSorted)\(\s*\)/g, 'sort with a comparator: order reaches the wire'),
  ...pure(
    /(?<![\w$.])(\d[\d_]*\.\d[\d_]*|\d[\d_]*\.(?![\w.])|\.\d+|\d[\d_]*[eE]-\d+)/g,
    'no floats in what is signed or decided',
  ),
  ...pure(/\b(parseFloat|Float(16|32|64)Array)\b/g, 'no floats in what is signed or decided'),
  ...pure(
    /\bMath\.(?!(floor|ceil|trunc|round|min|max|abs|sign)\b)\w+/g,
    'no floats in what is signed or decided',
  ),
  {
    pattern: /\.localeCompare\b|\.toLocale\w+\(|(?<![.\w$])Intl\b/g,
    message: 'order and text must not depend on the locale',
    only: ['protocol/', 'node/'],
    // That file resolves the names of time zones, and names its locale.
    not: ['node/config/time-zone.ts'],
  },
  {
    pattern: /\bwritev?Sync\b|\bawait \w*([fF]ile|[hH]andle)\.writev?\(/g,
    message: 'a write may be partial: use node/system/write-all.ts or writeFileSync',
    only: ['node/', 'cli/'],
    not: ['node/system/write-all.ts'],
  },
  {
    pattern: /\bMath\.random\b/g,
    message: 'randomness comes from node/system/entropy.ts; in tests, from a printed seed',
    not: randomnessSources,
  },
  {
    pattern: /(?<![.\w$])crypto\.(randomUUID|getRandomValues|subtle)\b/g,
    message: 'randomness comes from node/system/entropy.ts',
    only: ['node/', 'cli/'],
    not: [...randomnessSources, 'node/console/page/'],
  },
  {
    pattern: new RegExp(
      [
        /(?<![.\w$])(setTimeout|setInterval|setImmediate)\(/,
        /\bDate\.now\b/,
        /\bnew Date\(\s*\)/,
        /(?<![.\w$])performance\.\w/,
        /\bprocess\.(hrtime|uptime)\b/,
        /\bAbortSignal\.timeout\b/,
      ]
        .map((part) => part.source)
        .join('|'),
      'g',
    ),
    message: 'time comes from node/system/clock.ts',
    only: ['node/'],
    not: ['node/system/clock.ts', 'node/console/page/'],
  },
  {
    pattern: /\bTemporal\.Now\.(?!timeZoneId\b)/g,
    message: 'time comes from node/system/clock.ts',
    only: ['node/'],
    // calendar.ts takes only the zone from it.
    not: ['node/system/clock.ts', 'node/console/page/', 'node/scheduler/slurm/calendar.ts'],
  },
  {
    pattern: /\bfc\.(assert|check|sample|statistics)\b/g,
    message: 'run property tests through test/property.ts, whose seed is fixed',
    not: ['test/property.ts'],
  },
  { pattern: /(?<![.\w$])export\s+default\b/g, message: 'named exports only' },
  { pattern: /(?<![.\w$])export\s*\*/g, message: 'no barrels: export what this file defines' },
  {
    pattern: /(?:\bas|[:<|&,]|=>)\s*any\b(?!\s*[(:.?])/g,
    message: 'no any: parse input into a precise type at the boundary',
  },
  ...[
    /(\.note|\bdetail|(?<!args)\.words)\??\.(startsWith|endsWith|includes|match)\(/g,
    /\.(test|exec)\(([\w?.]+\.(note|detail|words)|note|detail)\b/g,
    /(?<!typeof [\w?.]*)(\.note|\bdetail|\.words) [!=]== ['`] /g,
  ].map((pattern) => ({
    pattern,
    message: 'branch on a reason code, not on the text of a message',
    not: ['node/migrations/', 'test/'],
  })),
]

function pure(pattern: RegExp, message: string, not: readonly string[] = []): Pattern[] {
  return [{ pattern, message, only: ['protocol/'], not }]
}

/** Names that mean only a scheduler, names that script dialects share, and all of them. */
const schedulerOnly = `'(embedded|grid-engine|htcondor|kubernetes)'`
const dialectToo = `'(slurm|pbs|torque|lsf)'`
const anyScheduler = `'(${schedulerKinds.join('|')})'`
const schedulerValue = String.raw`\b(scheduler|(scheduler|[dD]river|inner)[?!]?\.kind)\b(?![.?])`

/** Matched against code with its strings. */
const literalPatterns: readonly Pattern[] = [
  String.raw`([!=]==|\bcase)\s+${schedulerOnly}`,
  String.raw`\bkind\s+[!=]==\s+${dialectToo}`,
  String.raw`${schedulerValue}\s+[!=]==\s+${anyScheduler}`,
  String.raw`${anyScheduler}\s+[!=]==\s+[\w.]*${schedulerValue}`,
  // A ledger statement also has the kind `federation`, so the source of `kind` decides.
  String.raw`\bkind\b[^{}]*\}( = [\w.]*(scheduler|driver)|: Driver)\b(?=[^]*[^.]\bkind [!=]== ${anyScheduler})`,
  String.raw`\bswitch \([\w.]*${schedulerValue}\)`,
  String.raw`${anyScheduler},?\s*\]\)?\.(includes|has)\([\w.]*${schedulerValue}\)`,
].map((source) => ({
  pattern: new RegExp(source, 'g'),
  message: "branch on a scheduler's traits or abilities, not on its name",
  not: [
    'node/scheduler/',
    'node/config/',
    // These inspect the machine of a new site.
    'node/site/detect-',
    'node/site/host-environment.ts',
    'node/site/isolation-advice.ts',
    'test/',
  ],
}))

/** Matched against comments only. */
const commentPatterns: readonly Pattern[] = [
  { pattern: /@ts-(ignore|nocheck)\b/g, message: 'fix the type instead of silencing it' },
  {
    pattern: /@ts-expect-error\b/g,
    message: 'fix the type instead of silencing it; only tests may expect a type error',
    not: ['test/'],
  },
  { pattern: /\b(TODO|FIXME|HACK|XXX)\b/g, message: 'no to-do notes: finish it' },
]

// Written in parts, so that this file passes its own check.
const registryWords = ['regi' + 'stry', 'npm' + 'js', 'yarn' + 'pkg'].join('|')
const machineFolders = ['wo' + 'rk', 'ro' + 'ot'].join('|')

/** Matched against the text of every tracked file. */
const textPatterns: readonly Pattern[] = [
  {
    pattern: new RegExp(`https?://[\\w.-]*(${registryWords})`, 'gi'),
    message: 'names the host of a package registry',
  },
  {
    pattern: new RegExp(`(?<![\\w.~-])/(${machineFolders})/\\w`, 'g'),
    message: 'names a path of one machine',
  },
  {
    pattern: /import \{[^}]*\brandom\w+[^}]*\} from 'node:crypto'/g,
    message: 'randomness in tests comes from test/seed.ts, so that runs are reproducible',
    only: ['test/'],
    not: ['test/seed.ts', 'test/sim/'],
  },
  {
    pattern: /^import (?!type\b).* from 'node:https?'|\bimport\('node:https?'\)/gm,
    message: 'an import of node:http doubles the time of a start; see node/system/http.ts',
    only: ['node/', 'cli/'],
  },
  { pattern: /^(<{7}|>{7}) /gm, message: 'contains a merge conflict' },
]

const bannedNames = new Set([
  'util',
  'utils',
  'helper',
  'helpers',
  'common',
  'types',
  'index',
  'misc',
])
const kebab = /^[a-z0-9]+(-[a-z0-9]+)*(\.(test|d))?(\.[a-z0-9]+)?$/

/** Returns the violations in one tracked file, each prefixed with its path and line. */
export function violations(path: string, source: string): string[] {
  const found = [...nameViolations(path), ...against(textPatterns, path, source, source)]
  found.push(...termViolations(path, source))
  if (posix.basename(path) === 'package-lock.json') found.push(...lockViolations(path, source))
  if (!/\.tsx?$/.test(path)) return found
  const comments = masked(source, ['string', 'template', 'regex', 'jsx'], path)
  return [
    ...found,
    ...shapeViolations(path, source),
    ...importViolations(path, source),
    ...against(codePatterns, path, codeOf(source, path), source),
    ...against(literalPatterns, path, masked(source, ['comment'], path), source),
    ...against(commentPatterns, path, commentsOf(source, path), comments),
  ]
}

function against(
  patterns: readonly Pattern[],
  path: string,
  text: string,
  source: string,
): string[] {
  const starts = (prefixes: readonly string[]): boolean =>
    prefixes.some((prefix) => path.startsWith(prefix))
  return patterns
    .filter(({ only, not }) => (only === undefined || starts(only)) && !starts(not ?? []))
    .flatMap(({ pattern, message }) =>
      [...text.matchAll(pattern)].map(
        (match) => `${path}:${lineAt(source, match.index)}: ${message} (${match[0].trim()})`,
      ),
    )
}

function nameViolations(path: string): string[] {
  const found: string[] = []
  const name = posix.basename(path)
  const stem = name.replace(/\..*$/, '')
  const inTree = /^(protocol|node|cli|test)\//.test(path) && !path.startsWith('test/fixtures/')
  if (inTree && !path.split('/').every((part) => kebab.test(part) || part === 'README.md')) {
    found.push(`${path}: file and folder names are kebab-case`)
  }
  if (/\.tsx?$/.test(path) && bannedNames.has(stem)) {
    found.push(`${path}: name the file for the thing it decides, not '${stem}'`)
  }
  return found
}

function shapeViolations(path: string, source: string): string[] {
  const found: string[] = []
  const lines = source.replace(/\n$/, '').split('\n')
  const limit = path.startsWith('test/') ? linesMax.test : linesMax.source
  if (lines.length > limit && !isTable(path, source))
    found.push(`${path}: ${lines.length} lines, ${limit} are allowed`)
  const head = /^(#!.*\n)?((\/\/.*\n)+|\/\*[^]*?\*\/)/.exec(source)?.[0]
  if (head === undefined)
    found.push(`${path}:1: a file starts with a comment that states its purpose`)
  else if (headLines(head) > headLinesMax) {
    found.push(`${path}:1: the opening comment has at most ${headLinesMax} lines`)
  }
  return found
}

/** A table has no branch and no loop, so its length makes it no harder to read. */
function isTable(path: string, source: string): boolean {
  return !/\b(if|for|while|switch|try)\s*(await\s*)?[({]|\s\?\s/.test(codeOf(source, path))
}

/** Blanks everything except comments, and preserves positions. */
function commentsOf(source: string, path: string): string {
  const comments = pieces(source, path).filter((piece) => piece.kind === 'comment')
  let result = ''
  for (const { start, end } of comments) {
    result += source.slice(result.length, start).replace(/[^\n]/g, ' ') + source.slice(start, end)
  }
  return result
}

function lockViolations(path: string, source: string): string[] {
  const count = [...source.matchAll(/"resolved"\s*:\s*"(?!file:)/g)].length
  if (count === 0) return []
  return [`${path}: ${count} 'resolved' addresses of packages, which tie all users to one server`]
}

/** Counts the lines of an opening comment, excluding a trailing list of protocol rules. */
function headLines(head: string): number {
  return (head.split(/^.*\[[A-Z]+-\d/m)[0] ?? '').trim().split('\n').length
}
