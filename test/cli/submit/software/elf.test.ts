// Tests the reader of ELF files.

import { execFileSync } from 'node:child_process'
import { realpathSync, symlinkSync } from 'node:fs'
import { machine } from 'node:os'
import { join } from 'node:path'
import { readElf } from '../../../../node/packing/elf.ts'
import { assert, suite } from '../../../harness.ts'
import { writeFiles } from '../data-bench.ts'
import { elfSample } from './elf-sample.ts'

const test = suite('reading ELF files')

test('both word sizes and byte orders are read', (ctx) => {
  const root = realpathSync(ctx.tmp())
  const needs = {
    needed: ['libz.so.1', 'libc.so.6'],
    runpath: '$ORIGIN/../lib:/opt/x/:${ORIGIN}',
    versions: ['GLIBC_2.3.4', 'GLIBC_2.28', 'GLIBC_2.9', 'GLIBCXX_3.4', 'GLIBC_PRIVATE'],
  }
  const samples = {
    x86_64: {},
    i686: { machine: 3, wordBytes: 4 },
    ppc64le: { machine: 21 },
    ppc64: { machine: 21, isBigEndian: true },
    ppc: { machine: 20, wordBytes: 4, isBigEndian: true },
  } as const
  for (const [arch, sample] of Object.entries(samples)) {
    writeFiles(root, { [`x/bin/${arch}`]: elfSample({ ...needs, ...sample }) })
    // `$ORIGIN` is the directory of the file, not of a link to it.
    symlinkSync(`x/bin/${arch}`, join(root, arch))
    assert.equal(readElf(join(root, arch)), {
      arch,
      libc: '2.28',
      needed: needs.needed,
      searchPath: [join(root, 'x/lib'), '/opt/x', join(root, 'x/bin')],
    })
  }
})

test('packed relocations require version 2.36 of the C library', (ctx) => {
  const root = ctx.tmp()
  writeFiles(root, { a: elfSample({ versions: ['GLIBC_2.34', 'GLIBC_ABI_DT_RELR'] }) })
  assert.equal(readElf(join(root, 'a'))?.libc, '2.36')
})

test('returns nothing for non-ELF files and for GPU code', (ctx) => {
  const root = ctx.tmp()
  writeFiles(root, {
    empty: '',
    text: '#!/bin/sh\n'.repeat(20),
    cubin: elfSample({ machine: 190 }),
  })
  execFileSync('mkfifo', [join(root, 'fifo')])
  for (const name of ['empty', 'text', 'cubin', 'fifo', 'missing', '.']) {
    assert.equal(readElf(join(root, name)), undefined)
  }
})

test('the dependencies of a real program match the output of readelf', () => {
  const printed = execFileSync('readelf', ['-dlVW', process.execPath], { encoding: 'utf8' })
  const all = (pattern: RegExp): string[] =>
    [...printed.matchAll(pattern)].map(([, one = '']) => one)
  assert.equal(readElf(process.execPath), {
    arch: machine(),
    libc: `2.${Math.max(...all(/Name: GLIBC_2\.(\d+)/g).map(Number))}`,
    loader: all(/program interpreter: (.*)\]/g)[0],
    needed: all(/\(NEEDED\).*\[(.*)\]/g),
    searchPath: [],
  })
})
