// Measures the CPU time that the recorder of lookups adds to five file-heavy jobs, and its rate with
// one and two cores. The baseline is the recorder of version 0.5.0, which needs strace and git.

import { execFileSync } from 'node:child_process'
import { mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { availableParallelism } from 'node:os'
import { join } from 'node:path'
import { installRecorder, recorderPrefix } from '../../node/host/lookups/recorder.ts'
import { restoreTaskSignals, taskSignals } from '../../node/scheduler/processes/signal-shield.ts'
import { quotedWord } from '../../protocol/base/shell-word.ts'
import { assert } from '../harness.ts'
import { benchContext } from './context.ts'
import { median, paired, rateFigure, timeFigure, type Figure } from './results.ts'

const releasedCommit = 'aa2f262f'
const reaper = join(import.meta.dirname, 'programs/cpu-of-all.py')
const [fileCount, rounds, finders] = [5_000, 3, 4]
const find = 'find data -type f -size +1'
const modules =
  'asyncio, argparse, csv, decimal, email.mime.text, http.server, json, logging.handlers, multiprocessing.pool, pydoc, sqlite3, statistics, tarfile, unittest.mock, urllib.request, xml.dom.minidom, zipfile'
const jobs = {
  'find over 5,000 files': find,
  '5,000 small reads': `python3 -c 'import glob\nfor name in glob.glob("data/*/*"): open(name).read()'`,
  'three compilations': 'for name in a b c; do cc -c -o $name.o main.c; done',
  "Python's imports": `for run in 1 2 3; do python3 -c 'import ${modules}'; done`,
  'a loop of 333 commands': 'for run in $(seq 333); do cat data/0/0; done >/dev/null',
}
const prefixes = {
  plain: [],
  current: recorderPrefix,
  released: ['/bin/sh', '.gridnode/record', '--task', '/bin/sh'],
}

export async function recordingFigures(): Promise<Figure[]> {
  const ctx = benchContext()
  try {
    const [cwd, released] = [ctx.tmp(), releasedRecorder()]
    writeInputs(cwd)
    const measure = async (way: keyof typeof prefixes, script: string, cores = 2) => {
      rmSync(join(cwd, '.gridnode'), { recursive: true, force: true })
      await installRecorder(cwd)
      if (way === 'released') writeFileSync(join(cwd, '.gridnode/record'), released)
      const args = [reaper, String(cores), ...prefixes[way], '/bin/bash', '--norc', '-ec', script]
      const env = { PATH: '/usr/bin:/bin', LANG: 'C.UTF-8', GRIDNODE_RECORD_LOOKUPS: '1,full' }
      const printed = execFileSync('python3', args, { cwd, env, encoding: 'utf8' })
      const record = way === 'plain' ? '' : readFileSync(join(cwd, '.gridnode/lookups'), 'utf8')
      assert.ok(!record.includes('incomplete /'))
      const [cpu = 0, elapsed = 0] = printed.split(' ').map(Number)
      return { cpu, elapsed }
    }
    const figures: Figure[] = []
    for (const [name, script] of Object.entries(jobs)) {
      const plains: number[] = []
      while (plains.length < rounds) plains.push((await measure('plain', script)).cpu)
      const plain = median(plains)
      const added = (way: keyof typeof prefixes) => async () =>
        Math.max(0.001, (await measure(way, script)).cpu - plain)
      const title = `CPU time added to ${name} (plain: ${Math.round(plain * 1_000)} ms; goal: 3)`
      figures.push(
        timeFigure(title, '0.5.0', await paired(rounds, added('current'), added('released'))),
      )
    }
    const together = `for run in $(seq ${finders}); do ${find} & done; wait`
    for (const cores of [1, 2].filter((one) => one <= availableParallelism())) {
      const rate = (way: keyof typeof prefixes) => async () =>
        (finders * fileCount) / (await measure(way, together, cores)).elapsed
      const pairs = await paired(rounds, rate('current'), rate('released'))
      figures.push(
        rateFigure(`${finders} concurrent finds, cores: ${cores}`, '0.5.0', 'files/s', pairs),
      )
    }
    return figures
  } finally {
    await ctx.end()
  }
}

function writeInputs(directory: string): void {
  for (let file = 0; file < fileCount; file++) {
    mkdirSync(join(directory, `data/${file % 50}`), { recursive: true })
    writeFileSync(join(directory, `data/${file % 50}/${file}`), `${file}\n`)
  }
  const includes = ['stdio', 'stdlib', 'math', 'pthread'].map((name) => `#include <${name}.h>\n`)
  writeFileSync(join(directory, 'main.c'), `${includes.join('')}int main() { puts("a"); }\n`)
}

function releasedRecorder(): string {
  const read = (name: string): string =>
    execFileSync('git', ['show', `${releasedCommit}:node/host/lookups/${name}`], {
      cwd: import.meta.dirname,
      encoding: 'utf8',
    })
  return `gn_reduce=${quotedWord(read('reduce.awk'))}
gn_signals=${quotedWord(taskSignals.join(' '))}
gn_restore=${quotedWord(restoreTaskSignals)}
${read('record.sh')}`
}
