// Reads the constants and the symbol names of an ELF file from its sections. It accepts any content.

import { bytesAt, openElf, readBinary, recordAt, type ReadBytes } from './elf.ts'

const wanted = new Set(['.rodata', '.dynstr', '.strtab'])
export const sectionBytesMax = 4 * 2 ** 20

/** Returns the start of each such section by its name, or undefined for another or unreadable file. */
export function readConstants(path: string): ReadonlyMap<string, string> | undefined {
  return readBinary(path, parseConstants)
}

export function parseConstants(
  read: ReadBytes,
  bytesMax = sectionBytesMax,
): ReadonlyMap<string, string> | undefined {
  const file = openElf(read)
  if (!file) return undefined
  const word = file.wordBytes
  const header = recordAt(file, 0, 64)
  const [count, size] = [header(36 + 3 * word, 2), 16 + 6 * word]
  const table = recordAt(file, header(24 + 2 * word), count * size)
  const textOf = (index: number): string => {
    const [offset, length] = [
      table(index * size + 8 + 2 * word),
      table(index * size + 8 + 3 * word),
    ]
    return bytesAt(file, offset, Math.min(length, bytesMax)).toString('latin1')
  }
  const names = textOf(header(38 + 3 * word, 2))
  if (names === '') return undefined
  const sections = new Map<string, string>()
  for (let index = 0; index < count; index++) {
    const start = table(index * size, 4)
    const name = names.slice(start, start + 16).split('\0', 1)[0]!
    if (wanted.has(name) && !sections.has(name)) sections.set(name, textOf(index))
  }
  return sections
}
