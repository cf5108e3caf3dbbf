// [HOST-9] Sends the compiled locales of a job, for hosts that lack them. `record.sh` selects them.

import { closeSync, openSync, readFileSync, readSync } from 'node:fs'
import { localesName } from '../../../protocol/rules/jobs/data/lookups.ts'
import type { Terminal } from '../../base/terminal.ts'
import { attempt } from '../local-paths.ts'
import type { Share } from './share.ts'

export const localeDirectory = '/usr/lib/locale'

/** In the order of the C library, in which LC_ALL has no file. */
const categoryFiles = `CTYPE NUMERIC TIME COLLATE MONETARY MESSAGES/SYS_LC_MESSAGES ALL PAPER NAME
  ADDRESS TELEPHONE MEASUREMENT IDENTIFICATION`
  .split(/\s+/)
  .map((name) => `LC_${name}`)
const archiveMagic = 0xde020109
const localesMax = 3

export function sentLocales(env: Terminal['env']): Pick<Share, 'locales'> {
  const variables = env['LC_ALL']
    ? ['LC_ALL']
    : ['LANG', ...categoryFiles.map((one) => one.split('/')[0]!)]
  const names = [...new Set(variables.flatMap((name) => env[name] ?? []))].filter((name) =>
    /^[a-z]{2,3}_[\w.@-]{2,40}$/.test(name),
  )
  return names.length > 0 ? { locales: names.slice(0, localesMax) } : {}
}

/** A locale that this machine lacks has no files, and the job then uses `C` here too. */
export function localeFiles(
  { root, locales = [] }: Pick<Share, 'root' | 'locales'>,
  directory = localeDirectory,
): (readonly [path: string, content: Buffer])[] {
  return locales.flatMap((name) => {
    const installed = name.replace(/\.[^@]*/, (codeset) =>
      codeset.toLowerCase().replaceAll('-', ''),
    )
    const archived = attempt(() => fromArchive(`${directory}/locale-archive`, installed))
    return categoryFiles.flatMap((file, at) => {
      const content =
        archived?.[at] ?? attempt(() => readFileSync(`${directory}/${installed}/${file}`))
      const path = `${root}/${localesName}/${name}/${file}`
      return content && file !== 'LC_ALL' ? [[path, content] as const] : []
    })
  })
}

/** The archive has a table of names, each with the offset and length of every category. */
function fromArchive(path: string, name: string): Buffer[] | undefined {
  using stack = new DisposableStack()
  const file = stack.adopt(openSync(path, 'r'), closeSync)
  const read = (offset: number, length: number): Buffer => {
    const bytes = Buffer.alloc(length)
    return bytes.subarray(0, readSync(file, bytes, 0, length, offset))
  }
  const header = read(0, 32)
  if (header.length < 32 || header.readUInt32LE(0) !== archiveMagic) return undefined
  const table = read(header.readUInt32LE(8), 12 * header.readUInt32LE(16))
  const stringsAt = header.readUInt32LE(20)
  const strings = read(stringsAt, header.readUInt32LE(24))
  for (let at = 0; at + 12 <= table.length; at += 12) {
    const [nameAt, recordAt] = [table.readUInt32LE(at + 4) - stringsAt, table.readUInt32LE(at + 8)]
    if (!recordAt || strings.toString('latin1', nameAt, nameAt + name.length + 1) !== `${name}\0`)
      continue
    const record = read(recordAt + 4, 8 * categoryFiles.length)
    return categoryFiles.map((one, index) =>
      read(
        record.readUInt32LE(8 * index),
        one === 'LC_ALL' ? 0 : record.readUInt32LE(8 * index + 4),
      ),
    )
  }
  return undefined
}
