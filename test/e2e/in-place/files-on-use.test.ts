// Tests jobs at another embedded site that open files which no scan finds.
// group: recorder-sites

import { spawnSync } from 'node:child_process'
import { chmodSync, existsSync, readFileSync, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { JobDetail } from '../../../protocol/api/jobs.ts'
import { assert, eventually, suite } from '../../harness.ts'
import { run } from '../batch-place.ts'
import {
  computed,
  copiedBack,
  home,
  openSites,
  pauseAs,
  pausedAs,
  put,
  read,
  remotePlace,
  sbatch,
  sites,
} from './two-sites.ts'

const t = suite('files on use at an embedded site')
t.before(openSites)

/** Each file starts with the marker `PREFIX-NAME`. A spool would compress a smaller one. */
function placeWith(prefix: string, paths: readonly string[]) {
  const here = remotePlace()
  for (const path of paths) put(join(here.directory, path), `${prefix}-${path}\n`, 8_192)
  const atHost = (): string[] => {
    const found = spawnSync('grep', ['-rhaoE', `${prefix}-[a-z0-9/.]+`, sites()[1]!.directory])
    const markers = found.stdout.toString().split('\n')
    return paths.filter((path) => markers.includes(`${prefix}-${path}`))
  }
  return { here, atHost }
}

async function assertDoneOnce(id: string): Promise<void> {
  const { state, note, job } = await copiedBack(id)
  const { keptRuns, lostWork } = await home().client.get<JobDetail>(`/v1/jobs/${job}`)
  assert.equal([state, keptRuns, lostWork], ['done', undefined, undefined], note)
}

t(
  '[SUPPLY-3] [SUPPLY-5] a job has the result of a plain run, and its host only what it used',
  async () => {
    const paths = ['opened', 'moved/a', 'changed', 'removed', 'emptied', 'unread', 'sub/unread']
    const hidden = ['private/kept', 'private/removed', 'private/replaced', 'private/emptied']
    const script = `set -e; find . -type f ! -name out -printf '%p %s %m\\n' | sort
    head -qn1 ${computed('opened')}; mv ${computed('moved')} there; echo more >>${computed('changed')}
    rm ${computed('removed')} ${computed('private/removed')}; echo new >${computed('private/replaced')}
    : >${computed('emptied')}; : >${computed('private/emptied')}; ln -s ${computed('unread')} link`
    const { here, atHost } = placeWith('one', [...paths, ...hidden])
    const plain = placeWith('one', [...paths, ...hidden]).here
    for (const { directory } of [here, plain])
      for (const path of hidden) chmodSync(join(directory, path), 0o600)
    await assertDoneOnce(sbatch(here, '-o', 'out', '--wrap', script))
    run(plain, ['sh', '-c', `exec >out; ${script}`])
    const state = `find . -printf '%p %y %m ' -type f -exec cksum {} \\; -o -printf '%l\\n' | sort`
    assert.equal(run(here, ['sh', '-c', state]), run(plain, ['sh', '-c', state]))
    assert.equal(atHost(), ['opened', 'moved/a', 'changed'])
  },
)

t('[SUPPLY-3] a job that opens a private file is stopped, and told how to send it', async () => {
  const { here, atHost } = placeWith('two', ['diary'])
  chmodSync(join(here.directory, 'diary'), 0o600)
  const script = `head -qn1 ${computed('diary')} >copy || true`
  for (const requeue of ['--no-requeue', '--requeue']) {
    const id = sbatch(here, requeue, '-o', `out${requeue}`, '--wrap', `${script} # ${requeue}`)
    const [task] = (await copiedBack(id)).taskRows
    assert.equal(
      [task!.reason, task!.exitCode, existsSync(join(here.directory, 'copy')), atHost()],
      ['invalid_run', 79, false, []],
    )
    assert.match(read(here, `out${requeue}`), /needed \S+\/diary.*#GRID --share/)
  }
})

t('[SUPPLY-1] a layer has no history, unless the job shares it', async () => {
  const { here } = placeWith('layer', [])
  const library = `${here.directory}-library`
  put(`${library}/table`, 'rows\n')
  const commit =
    'git init -q; git add .; git -c user.name=a -c user.email=a@a.example commit -qm first'
  run({ ...here, directory: library }, ['sh', '-ec', commit])
  const outcomeOf = async (command: string, more = '') => {
    const script = `#!/bin/sh\n#GRID --share ${library},readonly\n${more}\ncd ${computed(library)}; ${command} || true\n`
    const row = await copiedBack(
      sbatch(here, '-o', 'out', put(join(here.directory, 'job.sh'), script)),
    )
    return row.state === 'done' ? read(here, 'out') : read(here, 'out').match(/--share \S+'/)?.[0]
  }
  const [log, advice] = [`${computed('git')} log --format=%s`, /--share \S+-library\/\.git'/]
  assert.equal(await outcomeOf('cat table'), 'rows\n')
  assert.match((await outcomeOf(log))!, advice)
  assert.match((await outcomeOf('find'))!, advice)
  assert.equal(await outcomeOf(log, `#GRID --share ${library}/.git`), 'first\n')
})

t('[SUPPLY-4] a job that opens many files gets only similar ones unasked', async () => {
  const numbered = Array.from({ length: 300 }, (_, at) => `data/${at}.csv`)
  const { here, atHost } = placeWith('three', [...numbered, 'data/notes.txt', 'other/1.csv'])
  const script = `d=${computed('data')}; for n in $(seq 0 199); do head -n1 $d/$n.csv; done >all`
  await assertDoneOnce(sbatch(here, '--wrap', script))
  assert.equal(
    read(here, 'all'),
    numbered
      .slice(0, 200)
      .map((path) => `three-${path}\n`)
      .join(''),
  )
  assert.equal(atHost(), numbered)
})

t('[SUPPLY-2] the tasks of an array copy stubs from their shared tree', async () => {
  const paths = Array.from({ length: 80 }, (_, at) => `in/${at}`)
  const { here, atHost } = placeWith('four', paths)
  const script = `head -qn1 ${computed('in')}/$SLURM_ARRAY_TASK_ID >out$SLURM_ARRAY_TASK_ID`
  const row = await copiedBack(sbatch(here, '-a', '0-3', '--wrap', script))
  assert.equal(
    [row.state, read(here, 'out3'), atHost()],
    ['done', 'four-in/3\n', paths.slice(0, 4)],
    row.note,
  )
  assert.match(read(here, 'in/79'), /^four-in\/79\n/)
})

t('[SUPPLY-5] a dependent job and a requeued one get the remaining stubs', async () => {
  const { here, atHost } = placeWith('five', ['a', 'b', 'c', 'unread', 'private'])
  chmodSync(join(here.directory, 'private'), 0o600)
  const again = `[ -e first ] || { head -qn1 ${computed('a')} >first; scontrol requeue $SLURM_JOB_ID; sleep 100; }`
  const parent = sbatch(here, '--requeue', '--wrap', `${again}; head -qn1 ${computed('b')} >second`)
  const last = `head -qn1 ${computed('first')} ${computed('second')} ${computed('c')} >third; stat -c %s ${computed('private')} >>third`
  await assertDoneOnce(sbatch(here, '-d', `afterok:${parent}`, '--wrap', last))
  assert.equal([read(here, 'third'), atHost()], ['five-a\nfive-b\nfive-c\n8192\n', ['a', 'b', 'c']])
  assert.match(read(here, 'unread') + read(here, 'private'), /^five-unread\n\0+five-private\n/)
})

t('[SUPPLY-5] a run does not count if an untraced process has written to a stub', async () => {
  const { here } = placeWith('untraced', ['log'])
  const id = sbatch(here, '-o', 'out', '--wrap', pauseAs('untraced'))
  const own = await pausedAs('untraced')
  writeFileSync(join(own, '../log'), 'new\n')
  writeFileSync(join(own, 'go'), '')
  assert.equal((await copiedBack(id)).state, 'failed')
  assert.match(read(here, 'log'), /^untraced-log\n/)
})

t('[SUPPLY-1] a job leaves from a directory with 50 GB that it does not read', async () => {
  const { here } = placeWith('six', ['small'])
  const large = Array.from({ length: 50 }, (_, at) =>
    put(join(here.directory, `old/${at}`), '', 1e9),
  )
  await assertDoneOnce(sbatch(here, '-o', 'out', '--wrap', `head -qn1 ${computed('small')}`))
  assert.equal([read(here, 'out'), statSync(large[0]!).size], ['six-small\n', 1e9])
})

for (const [name, at] of [
  ['home', 0],
  ['host', 1],
] as const) {
  t(`[SUPPLY-3] a task waits for its file while the daemon of its ${name} is down`, async () => {
    const { here } = placeWith(name, ['late'])
    const script = `${pauseAs(name)}; head -qn1 ${computed('late')}`
    const id = sbatch(here, '-o', 'out', '--wrap', script)
    const own = await pausedAs(name)
    await sites()[at]!.kill()
    writeFileSync(join(own, 'go'), '')
    await eventually(() => readFileSync(join(own, 'record-wanted')).includes('late'))
    await sites()[at]!.start()
    await assertDoneOnce(id)
    assert.equal(read(here, 'out'), `${name}-late\n`)
  })
}
