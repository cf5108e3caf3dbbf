// Compares the listings of jobs at another embedded site with those of a plain run.
// group: recorder-sites

import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { assert, suite } from '../../harness.ts'
import { attempt, run } from '../batch-place.ts'
import { program } from '../site.ts'
import { computed, copiedBack, openSites, put, read, remotePlace, sbatch } from './two-sites.ts'

const t = suite('listings at an embedded site')
t.before(openSites)

function placeWith(files: Readonly<Record<string, string>>) {
  const here = remotePlace()
  for (const [name, text] of Object.entries(files)) put(join(here.directory, name), text)
  return here
}

const withUnsent = {
  '.env': 'API_TOKEN=made-up\n',
  '.gridnodeignore': 'large\n*.h5\n__pycache__\n',
  'a.csv': '1\n',
  'large/x': '',
  'sub/a': '',
  'sub/b.h5': '',
}
const globs = `python3 -c 'import glob; print(glob.glob("*.csv"))'`

t('[MISS-11] a job lists private and ignored entries, and need not open them', async () => {
  const here = placeWith(withUnsent)
  const script = `ls -A . sub; ${globs}; find sub -type f`
  const row = await copiedBack(sbatch(here, '-o', 'out', '--wrap', script))
  assert.equal([row.state, read(here, 'out')], ['done', run(here, ['sh', '-c', script])], row.note)
  assert.match(read(here, 'out'), /^\.env$[^]*^large\nout$[^]*^b\.h5$/m)
})

t('[MISS-3] a job that uses an entry which it can only list fails', async () => {
  for (const [script, path] of [
    ['ls -l; true', /needed \S+\/large,/],
    [`mv ${computed('sub')} moved`, /needed \S+\/sub\/b\.h5,/],
  ] as const) {
    const here = placeWith(withUnsent)
    const [task] = (await copiedBack(sbatch(here, '-o', 'out', '--wrap', script))).taskRows
    assert.equal([task!.exitCode, existsSync(join(here.directory, 'moved'))], [79, false])
    assert.match(read(here, 'out'), path)
  }
})

t('[MISS-3] a job examines and copies a repository with caches and earlier output', async () => {
  const here = placeWith({
    '.gridnodeignore': 'sub/__pycache__\n',
    '__pycache__/m.cpython-313.pyc': '',
    'sub/__pycache__/m.cpython-313.pyc': '',
    'sub/a.csv': '',
    'slurm-1000.out': 'earlier\n',
  })
  run(here, ['git', 'init', '-q'])
  const script = `set -e; ls -lA . sub >/dev/null; find . -name '*.csv'; cp -r . /tmp/copy; cat /tmp/copy/slurm-*`
  const id = sbatch({ ...here, env: { ...here.env, GRIDNODE_SHARE: '.git' } }, '--wrap', script)
  const row = await copiedBack(id)
  assert.equal(
    [row.state, read(here, `slurm-${id}.out`).split('\n').toSorted()],
    ['done', ['', './sub/a.csv', './sub/a.csv', 'earlier']],
    row.note,
  )
})

t('[MISS-11] a dependent job lists what it inherits and what was not sent', async () => {
  const here = placeWith(withUnsent)
  const parent = sbatch(here, '--hold', '-o', 'first', '--wrap', 'touch sub/new')
  const child = sbatch(here, `--dependency=afterok:${parent}`, '-o', 'out', '--wrap', 'ls sub')
  run(here, ['scontrol', 'release', parent])
  assert.equal([(await copiedBack(child)).state, read(here, 'out')], ['done', 'a\nb.h5\nnew\n'])
})

t('[MISS-11] a job of submit lists the files that its script does not name', () => {
  const here = placeWith({ ...withUnsent, 'job.sh': `#!/bin/sh\n{ ls -A; ${globs}; } >seen\n` })
  const words = ['submit', '-q', '--sites=remote', '--fetch=../fetched', 'job.sh']
  const { code, err } = attempt(here, [program, ...words])
  assert.equal([code, /warning/.test(err)], [0, false], err)
  run(here, ['sh', 'job.sh'])
  assert.equal(read(here, '../fetched/seen'), read(here, 'seen'))
  assert.ok(!existsSync(join(here.directory, '../fetched/.gridnode-order')))
})

t("[MISS-13] a job's output file is among the files of its directory", async () => {
  const script = `echo one; echo two >&2; cat *.log >all; tar czf a.tgz *.log; cp *n.log copy; ls >names`
  const here = placeWith({ 'a.log': 'other\n', 'run.log': 'an earlier job\n' })
  const row = await copiedBack(sbatch(here, '-o', 'run.log', '--wrap', script))
  assert.equal(
    [row.state, read(here, 'run.log'), read(here, 'all'), read(here, 'names')],
    ['done', 'one\ntwo\n', 'other\none\ntwo\n', 'a.log\na.tgz\nall\ncopy\nnames\nrun.log\n'],
    row.note,
  )
  assert.equal(run(here, ['tar', 'tf', 'a.tgz']), 'a.log\nrun.log\n')
  const modeOf = (name: string): string => run(here, ['stat', '-c', '%a', name])
  assert.equal(modeOf('copy'), modeOf('run.log'))
})

t('[MISS-13] a job fails if it reads an output file that has more than its output', async () => {
  const here = placeWith({ '.gridnodeignore': 'run.log\n', 'run.log': 'an earlier job\n' })
  const options = ['--open-mode=append', '-o', 'run.log']
  const [task] = (await copiedBack(sbatch(here, ...options, '--wrap', 'cat *.log >all'))).taskRows
  assert.equal([task!.exitCode, read(here, 'all')], [79, ''])
})
