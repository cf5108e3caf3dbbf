// Tests the scan of the paths in a user's compiled program.

import { execFileSync, spawnSync } from 'node:child_process'
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { readConstants } from '../../../../node/packing/elf-constants.ts'
import { elfSample } from '../../../cli/submit/software/elf-sample.ts'
import { assert, suite, type Context } from '../../../harness.ts'
import { scanIn, summary } from './scan-fixture.ts'

const t = suite('scan of compiled programs')

function compile(ctx: Context, strings: readonly string[], home = ctx.tmp()): string {
  if (spawnSync('cc', ['--version']).error) ctx.skip('needs cc')
  const program = join(home, 'job/model')
  const calls = strings.map((one) => `puts(${JSON.stringify(one)});`).join('')
  mkdirSync(join(home, 'job'), { recursive: true })
  execFileSync('cc', ['-g', '-x', 'c', '-o', program, '-'], {
    input: `#include <stdio.h>\nint main(void) { ${calls} }`,
  })
  return program
}

t("finds the user's files outside the job's directory that a program names", (ctx) => {
  const home = ctx.tmp()
  compile(
    ctx,
    [
      '../data/lengths.txt',
      '../series/run%03d.dat',
      '../tables/input.datold',
      `${home}/mesh/grid.bin`,
      '../src/model.c',
      '../absent/file',
      'km/s and 1/2',
    ],
    home,
  )
  const names = ['data/lengths.txt', 'series/run001.dat', 'tables/input.dat', 'mesh/grid.bin']
  const files = Object.fromEntries([...names, 'src/model.c'].map((one) => [`../${one}`, '']))
  assert.equal(
    summary(home, scanIn(home, files, 'srun ./model')).filter((one) => one.startsWith('read ~')),
    ['read ~/data/lengths.txt?', 'read ~/mesh/grid.bin?', 'read ~/series?', 'read ~/tables?'],
  )
})

t('reads the constants of any word size and byte order, and none from a FIFO', (ctx) => {
  const path = join(ctx.tmp(), 'program')
  for (const sample of [{}, { wordBytes: 4, isBigEndian: true }] as const) {
    writeFileSync(path, elfSample({ ...sample, constants: '../data' }))
    assert.equal([...readConstants(path)!], [['.rodata', '../data']])
  }
  execFileSync('mkfifo', [`${path}.fifo`])
  assert.equal(readConstants(`${path}.fifo`), undefined)
})

t('reads nothing from a truncated program or a script', (ctx) => {
  const program = compile(ctx, ['../data'])
  const bytes = readFileSync(program)
  assert.match(readConstants(program)!.get('.rodata')!, '../data\0')
  for (const content of [bytes.subarray(0, 10), bytes.subarray(0, -70), '#!/bin/sh\n']) {
    writeFileSync(program, content)
    assert.equal(readConstants(program), undefined)
  }
})
