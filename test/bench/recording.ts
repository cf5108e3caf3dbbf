// Measures the CPU time that the recorder of lookups adds to five file-heavy jobs, and its rate with
// one and two cores. The baseline is the job without the recorder.

import { execFileSync } from 'node:child_process'
import { mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { availableParallelism } from 'node:os'
import { join } from 'node:path'
import { installRecorder, recorderPrefix } from '../../node/host/lookups/recorder.ts'
import { assert } from '../harness.ts'
import { benchContext } from './context.ts'
import { paired, rateFigure, timeFigure, type Figure } from './results.ts'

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
const prefixes = { plain: [], recorded: recorderPrefix }

export async function recordingFigures(): Promise<Figure[]> {
  const ctx = benchContext()
  try {
    const cwd = ctx.tmp()
    writeInputs(cwd)
    const measure = async (way: keyof typeof prefixes, script: string, cores = 2) => {
      rmSync(join(cwd, '.gridnode'), { recursive: true, force: true })
      await installRecorder(cwd)
      const args = [reaper, String(cores), ...prefixes[way], '/bin/bash', '--norc', '-ec', script]
      const env = { PATH: '/usr/bin:/bin', LANG: 'C.UTF-8', GRIDNODE_RECORD_LOOKUPS: '1' }
      const printed = execFileSync('python3', args, { cwd, env, encoding: 'utf8' })
      const record = way === 'plain' ? '' : readFileSync(join(cwd, '.gridnode/lookups'), 'utf8')
      assert.ok(!record.includes('incomplete /'))
      const [cpu = 0, elapsed = 0] = printed.split(' ').map(Number)
      return { cpu, elapsed }
    }
    const figures: Figure[] = []
    for (const [name, script] of Object.entries(jobs)) {
      const cpu = (way: keyof typeof prefixes) => async () => (await measure(way, script)).cpu
      const pairs = await paired(rounds, cpu('recorded'), cpu('plain'))
      figures.push(timeFigure(`CPU time of ${name}`, 'no recorder', pairs))
    }
    const together = `for run in $(seq ${finders}); do ${find} & done; wait`
    for (const cores of [1, 2].filter((one) => one <= availableParallelism())) {
      const rate = (way: keyof typeof prefixes) => async () =>
        (finders * fileCount) / (await measure(way, together, cores)).elapsed
      const pairs = await paired(rounds, rate('recorded'), rate('plain'))
      figures.push(
        rateFigure(`${finders} concurrent finds, cores: ${cores}`, 'no recorder', 'files/s', pairs),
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
