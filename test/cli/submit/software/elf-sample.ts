// Builds small ELF files that have only the headers that the dynamic linker reads, and optionally a
// section of constants.

export interface ElfSample {
  readonly machine?: number
  readonly wordBytes?: 4 | 8
  readonly isBigEndian?: boolean
  readonly needed?: readonly string[]
  readonly runpath?: string
  readonly versions?: readonly string[]
  readonly constants?: string
}

export function elfSample(sample: ElfSample = {}): Buffer {
  const { machine = 62, wordBytes: word = 8, isBigEndian = false } = sample
  const { needed = [], runpath, versions = [] } = sample
  const [segments, dynamic, needs, strings, address] = [64, 192, 384, 512, 0x10000]
  const bytes = Buffer.alloc(1024)
  const put = (at: number, value: number, size: number = word): void => {
    const used = Math.min(size, 4)
    if (isBigEndian) bytes.writeUIntBE(value, at + size - used, used)
    else bytes.writeUIntLE(value, at, used)
  }
  let end = strings + 1
  const stringOf = (text: string): number => {
    const index = end - strings
    end += bytes.write(text, end) + 1
    return index
  }

  bytes.set([0x7f, 0x45, 0x4c, 0x46, word / 4, isBigEndian ? 2 : 1, 1])
  put(16, 3, 2)
  put(18, machine, 2)
  put(24 + word, segments)
  put(32 + 3 * word, 2, 2)
  for (const [index, offset] of [0, dynamic].entries()) {
    const at = segments + index * (word === 8 ? 56 : 32)
    put(at, index + 1, 4)
    put(at + word, offset)
    put(at + 2 * word, address + offset)
    put(at + 4 * word, bytes.length - offset)
  }
  const entries = [
    ...needed.map((name) => [1, stringOf(name)]),
    ...(runpath === undefined ? [] : [[29, stringOf(runpath)]]),
    [5, address + strings],
    [0x6ffffffe, address + needs],
  ]
  for (const [index, value] of entries.flat().entries()) put(dynamic + index * word, value)
  put(needs + 2, versions.length, 2)
  put(needs + 8, 16, 4)
  for (const [index, name] of versions.entries()) {
    put(needs + 16 * index + 24, stringOf(name), 4)
    put(needs + 16 * index + 28, 16, 4)
  }
  if (sample.constants === undefined) return bytes.subarray(0, end)

  const [name, text] = [stringOf('.rodata'), stringOf(sample.constants)]
  const sections = [
    [0, strings, end - strings],
    [name, strings + text, sample.constants.length],
  ] as const
  put(24 + 2 * word, end)
  put(36 + 3 * word, sections.length, 2)
  for (const [nameIndex, offset, size] of sections) {
    put(end, nameIndex, 4)
    put(end + 8 + 2 * word, offset)
    put(end + 8 + 3 * word, size)
    end += 16 + 6 * word
  }
  return bytes.subarray(0, end)
}
