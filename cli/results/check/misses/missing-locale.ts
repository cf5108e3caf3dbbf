// [MISS-3] Decides whether a task depended on a locale that its host lacks. Nearly every program
// loads the locale, and silently uses `C` without it.

import { isAscii, isUtf8 } from 'node:buffer'
import { execFileSync } from 'node:child_process'
import { basename } from 'node:path'
import { readUntimed } from '../../../../node/packing/untimed-reads.ts'
import type { Scan } from '../../../../protocol/scripts/shell/scan-result.ts'
import { attempt, statusOf } from '../../../submit/local-paths.ts'
import { readableEntries } from '../../../submit/share/select-files.ts'
import { localeDirectory } from '../../../submit/share/sent-locale.ts'
import type { TaskView } from './task-view.ts'

/** These collate text even if it is ASCII. */
const collators = /\/bin\/(sort|join|comm|R|Rscript)$/
/** These match or count characters. */
const textPrograms = /^([ef]?grep|sed|g?awk|wc|rev|cut|iconv|java)$/
const examinedMax = 256
const entriesMax = 2_000
const textBytesMax = 2 ** 20

let installed: readonly string[] | undefined

/** A host's own scripts also run `date` and `sed`, so the record cannot show that the job does. */
export function localeUseOf(scan: Scan): { readonly localeUse?: 'always' | 'text' | 'never' } {
  if (startsWithoutLocale(scan)) return { localeUse: 'never' }
  const calls = scan.commands.map(({ words: [program = '', ...args] }) => ({
    name: basename(program),
    args,
  }))
  const hasFixedFormat = (word: string): boolean => /^(\+(?!.*%[cxX])|-[IR]|--(iso|rfc))/.test(word)
  if (calls.some(({ name, args }) => name === 'date' && !args.some(hasFixedFormat)))
    return { localeUse: 'always' }
  const tools = calls.filter(({ name }) => textPrograms.test(name))
  if (tools.some(({ args }) => !isAscii(Buffer.from(args.join())))) return { localeUse: 'always' }
  return tools.length > 0 ? { localeUse: 'text' } : {}
}

/** Returns whether a script shows that its results may depend on an English locale. */
export function mayNeedEnglish(scan: Scan): boolean {
  const { localeUse } = localeUseOf(scan)
  if (localeUse !== undefined) return localeUse !== 'never'
  const programs = scan.commands.map(({ words: [program = ''] }) => `/bin/${basename(program)}`)
  return (
    scan.patterns.length > 0 || programs.some((one) => collators.test(one) || one === '/bin/ls')
  )
}

/** The shell has looked for the submitter's locale by then, but nothing has used it. */
function startsWithoutLocale({ scripts }: Scan): boolean {
  const own = scripts.find(({ file }) => file === '')?.lines ?? []
  const first = own.find(({ text }) => !/^\s*($|#|set -|module )/.test(text))?.text ?? ''
  const settings = scripts.flatMap(({ lines }) =>
    lines.filter(({ text }) => text.includes('LC_ALL')),
  )
  return /^export LC_ALL=(C|POSIX)\s*(;|$)/.test(first) && settings.length === 1
}

/** Returns the locale as a path below `localeDirectory`, which need not exist. */
export function missingLocale(view: TaskView): string | undefined {
  if (view.record.snapshot?.localeUse === 'never') return undefined
  const missing = [...view.pathsOf('missing')].filter((one) =>
    one.startsWith(`${localeDirectory}/`),
  )
  const names = new Set(missing.map((path) => path.split('/')[4]!))
  const name = [...names].slice(0, examinedMax).find((one) => {
    // [MISS-4] A remembered miss has no category.
    if (missing.includes(`${localeDirectory}/${one}`)) return isInstalled(one)
    // The C library tries the bare language last.
    const language = one.split(/[_.@]/)[0]!
    return one !== language && names.has(language) && isInstalled(one) && matters(language, view)
  })
  return name && `${localeDirectory}/${name}`
}

/** The locales in the archive have no files. If they cannot be listed, each may be installed. */
function isInstalled(name: string): boolean {
  const normalized = (text: string): string => text.toLowerCase().replaceAll('-', '')
  if (!/[_.]/.test(name)) return false
  installed ??= attempt(() =>
    normalized(
      execFileSync('/usr/bin/locale', ['-a'], { encoding: 'utf8', timeout: 10_000, stdio: 'pipe' }),
    ).split('\n'),
  )
  return installed?.includes(normalized(name)) ?? true
}

/** English differs from `C` in its collation, its dates and its other characters, but not in its numbers. */
function matters(language: string, { pathsOf, seen, record }: TaskView): boolean {
  if (language !== 'en' && language !== 'C') return true
  const opened = [...pathsOf('opened')]
  const ran = (programs: RegExp): boolean => opened.some((path) => programs.test(path))
  const any = (paths: readonly string[], test: (path: string) => boolean): boolean =>
    paths.length > examinedMax || paths.some(test)
  const { localeUse } = record.snapshot ?? {}
  if (localeUse === 'always' || ran(collators)) return true
  if (
    localeUse === 'text' &&
    any(
      opened.filter((path) => seen.has(path)),
      mayHaveOtherCharacters,
    )
  )
    return true
  const written = [...pathsOf('written'), ...pathsOf('created')]
  const sorted = [...pathsOf('globbed'), ...(ran(/\/bin\/ls$/) ? pathsOf('listed') : [])]
  return any(
    sorted.filter((path) => seen.has(path) || pathsOf('created').has(path)),
    (directory) =>
      maySortDifferently([
        ...readableEntries(directory, entriesMax).map(({ name }) => name),
        ...written.flatMap((path) =>
          path === `${directory}/${basename(path)}` ? basename(path) : [],
        ),
      ]),
  )
}

function mayHaveOtherCharacters(path: string): boolean {
  const status = statusOf(path)
  if (!status?.isFile()) return false
  const bytes = status.size <= textBytesMax && attempt(() => readUntimed(path))
  return !bytes || (!isAscii(bytes) && isUtf8(bytes))
}

/** Versions of the C library differ in whether they ignore punctuation. */
function maySortDifferently(all: readonly string[]): boolean {
  const names = all.filter((name) => !name.startsWith('.')).toSorted()
  return (
    all.length >= entriesMax ||
    [true, false].some((ignorePunctuation) => {
      const { compare } = new Intl.Collator('en', { ignorePunctuation })
      return names.some((name, at) => at > 0 && compare(names[at - 1]!, name) > 0)
    })
  )
}
