// Shows jobs that some or all sites cannot run, and the reasons that the sites give.

import { readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { WhyResponse } from '../../protocol/api/jobs.ts'
import { sha256Hex } from '../../protocol/base/crypto.ts'
import { exitCodes } from '../base/failure.ts'
import { home, type Demo } from './federation.ts'

const sampleBytes = 16 * 2 ** 20

/** Returns the ID of the job that ran. */
export async function showRefusals(demo: Demo): Promise<string> {
  await demo.screen.section('Sites refuse jobs that exceed their limits')
  const job = await showLargeJob(demo)
  await showImpossibleJob(demo)
  return job
}

async function showLargeJob(demo: Demo): Promise<string> {
  const { screen, user, directory } = demo
  writeSample(join(directory, 'sample.txt'))
  await screen.line('A second job needs 1.5 GiB of memory and has a 16 MiB input file.')
  await screen.detail.line('With --fetch, the command waits for the job and reports its progress:')
  await screen.detail.line()
  await user.run(home, [
    'submit',
    '--memory',
    '1536MiB',
    '--walltime',
    '2m',
    '--in',
    'sample.txt',
    '--fetch',
    'digest',
    '--',
    'sha256sum',
    'sample.txt',
  ])
  await screen.detail.line()
  const job = await user.latestJob(home)
  const { rounds } = await user.json<WhyResponse>(home, ['why', job])
  const outcomes = (rounds[0]?.rows ?? [])
    .map(({ site, verdict, reason }) => `${site} ${verdict === 'bid' ? verdict : reason}`)
    .toSorted()
    .join(', ')
  if (outcomes !== 'alder memory, birch bid, cedar spool') {
    throw new Error(`unexpected auction result for job ${job}: ${outcomes}`)
  }
  const actual = readFileSync(join(directory, 'digest', 'stdout'), 'utf8')
  const expected = `${sha256Hex(readFileSync(join(directory, 'sample.txt')))}  sample.txt\n`
  if (actual !== expected) throw new Error(`wrong checksum: expected ${expected}, got ${actual}`)
  await screen.check('alder has too little memory, cedar too little spool space; birch runs it.')
  return job
}

/** Writes the sample texts repeatedly, with numbered lines so that no two chunks are equal. */
function writeSample(path: string): void {
  const texts = join(path, '..', 'job', 'texts')
  const lines = readdirSync(texts)
    .toSorted((a, b) => (a < b ? -1 : 1))
    .flatMap((name) => readFileSync(join(texts, name), 'utf8').split('\n'))
  const numbered: string[] = []
  let size = 0
  for (let number = 0; size < sampleBytes; number++) {
    const line = `${number} ${lines[number % lines.length]}\n`
    numbered.push(line)
    size += line.length
  }
  writeFileSync(path, numbered.join('').slice(0, sampleBytes))
}

async function showImpossibleJob(demo: Demo): Promise<void> {
  const { screen, user } = demo
  await screen.detail.line()
  await screen.detail.line('No site can run the next job. If submitted, it would wait for one:')
  await screen.detail.line()
  await user.run(home, ['quote', '--cores', '64', '--', 'true'], exitCodes.failed)
}
