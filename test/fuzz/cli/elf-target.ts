// Fuzzes the readers of ELF files, which a submission runs on any file of an installation or a job.

import { parseConstants, sectionBytesMax } from '../../../node/packing/elf-constants.ts'
import { parseElf, type ReadBytes } from '../../../node/packing/elf.ts'
import { elfSample } from '../../cli/submit/software/elf-sample.ts'
import { requireThat } from '../require-that.ts'
import type { Target } from '../target.ts'

const needs = {
  needed: ['libc.so.6'],
  runpath: '$ORIGIN/../lib:/x',
  versions: ['GLIBC_2.17'],
  constants: '../data/table',
}

export const elfTarget: Target = {
  name: 'ELF files',
  cost: 2,
  bytes: true,
  seeds: () =>
    [needs, { ...needs, machine: 20, wordBytes: 4, isBigEndian: true } as const].map((sample) =>
      elfSample(sample).toString('latin1'),
    ),
  check(input) {
    const bytes = Buffer.from(input, 'latin1')
    let requestedBytes = 0
    const read: ReadBytes = ({ offset, length }) => {
      requireThat(Number.isSafeInteger(offset) && offset >= 0 && length >= 0, 'a valid range')
      requestedBytes += length
      return bytes.subarray(offset, offset + length)
    }
    const elf = parseElf(read, () => '/origin')
    requireThat(requestedBytes <= 2 * 1024 * 1024, 'a bounded number of bytes')
    requireThat(elf?.libc === undefined || /^\d+\.\d+$/.test(elf.libc), 'a version number')
    requestedBytes = 0
    const sections = [...(parseConstants(read)?.values() ?? [])]
    // The table of sections, their names, and three sections.
    requireThat(
      requestedBytes <= 5 * sectionBytesMax + 128,
      'a bounded number of bytes of sections',
    )
    requireThat(
      sections.every((text) => input.includes(text)),
      'only bytes of the file',
    )
  },
}
