// Tests the variables and shell start-up files with which a job runs at another site.
// group: in-place-sites

import { readFileSync, rmSync, statSync, symlinkSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { assert, eventually, suite } from '../../harness.ts'
import { attempt, type Place } from '../batch-place.ts'
import {
  computed,
  copiedBack,
  ended,
  gridnode,
  newPlace,
  openSites,
  ownHome,
  put,
  read,
  rowOf,
  sbatch,
  sites,
} from './two-sites.ts'

const t = suite('the variables of a job at another site')
t.before(openSites)

function remotePlace(files: Record<string, string>, env: Record<string, string> = {}): Place {
  const here = newPlace(files, env)
  const options = `${here.env['GRIDNODE_BATCH_OPTIONS']} --sites=remote`
  return { ...here, env: { ...here.env, GRIDNODE_BATCH_OPTIONS: options } }
}

t('a job that sources .bashrc has its variables, options and umask', async (ctx) => {
  const script = `. ~/.bashrc; echo $CUTOFF **/*.csv $(sh -c 'echo $BUILD') >result`
  const here = remotePlace({ 'job.sh': `#!/bin/bash\n${script}\n` })
  const home = here.env['HOME']!
  put(`${here.directory}/a/b/deep.csv`, '')
  put(`${home}/lab/settings.sh`, 'CUTOFF=0.01')
  put(`${home}/lab/bashrc`, 'export BUILD=hg38; shopt -s globstar; umask 077; . ~/lab/settings.sh')
  symlinkSync('lab/bashrc', `${home}/.bashrc`)
  ctx.after(() => rmSync(`${home}/.bashrc`))
  const row = await copiedBack(sbatch(here, 'job.sh'))
  assert.equal([row.state, read(here, 'result')], ['done', '0.01 a/b/deep.csv hg38\n'])
  assert.equal(statSync(join(here.directory, 'result')).mode & 0o777, 0o600)
})

t('[VAR-14] a run that lacked a variable fails, and the next job gets it', async () => {
  const here = remotePlace({ lib: 'echo ${REF_BUILD:-hg19}' }, { REF_BUILD: 'hg38' })
  const script = `sh ${computed('lib')} >result`
  const first = sbatch(here, '--wrap', script)
  await eventually(async () => (await rowOf(first)).state === 'failed')
  assert.equal(read(here, 'result'), '')
  await copiedBack(sbatch(here, '--wrap', script))
  assert.equal(read(here, 'result'), 'hg38\n')
})

t('[VAR-14] a script whose run lacked a secret does not run without it again', async () => {
  const here = remotePlace({ lib: 'echo $DB_PW' }, { DB_PW: 'hunter' })
  const id = sbatch(here, '--wrap', 'sh lib')
  await eventually(async () => (await rowOf(id)).state === 'failed')
  const { err } = attempt(here, ['sbatch', '--wrap', 'sh lib'])
  assert.match(err, 'the job would lack the variable DB_PW')
})

t('[VAR-14] a checked job of submit has the variables that it uses, and SCRATCH', () => {
  const files = {
    'job.sh': '#!/bin/sh\nsh lib.sh >result\n',
    'lib.sh': 'echo $REF_BUILD $ENV $SCRATCH $(env | grep -c sesame)',
  }
  const here = newPlace(files, {
    REF_BUILD: 'hg38',
    ENV: 'prod',
    SCRATCH: '/absent',
    PHRASE: 'sesame',
  })
  gridnode(here, 'submit', '--sites=remote', '--fetch=results', 'job.sh')
  assert.equal(read(here, 'results/result'), 'hg38 prod /absent 0\n')
})

t('[VAR-14] a job returns to the directory in OLDPWD', async () => {
  const before = dirname(put(join(ownHome(), 'before/table'), 'rows\n'))
  const here = remotePlace({ 'job.sh': '#!/bin/bash\ncd -; cp table copy\n' }, { OLDPWD: before })
  await copiedBack(sbatch(here, 'job.sh'))
  assert.equal(readFileSync(join(before, 'copy'), 'utf8'), 'rows\n')
})

t('[VAR-15] outside its database, a host keeps no value of a job that has ended', async () => {
  const marker = 'Zq7xWv9Kp3Lm5Tb1'
  const here = remotePlace({}, { SAMPLE_SET: marker })
  await copiedBack(sbatch(here, '--wrap', 'echo ${#SAMPLE_SET} >result'))
  assert.equal(read(here, 'result'), `${marker.length}\n`)
  const grep = ['grep', '-rlsD', 'skip', '--exclude-dir=db', marker, sites()[1]!.directory]
  await eventually(() => attempt(here, grep).out === '')
})

t('[VAR-14] the value of an unused variable is in no file of the host', async (ctx) => {
  const [used, unused] = ['Hc4nRt8Yb2Qd6Fs9', 'Jw5kPm1Xz7Vg3Ln8']
  const here = remotePlace({}, { SAMPLE_SET: used, LAB_MOTTO: unused, DB_PW: unused })
  const id = sbatch(here, '--wrap', 'echo ${#SAMPLE_SET}; sleep 600')
  ctx.after(() => (attempt(here, ['scancel', id]), ended(id)))
  await eventually(async () => (await rowOf(id)).tasks.running === 1)
  const isAtHost = (value: string): boolean =>
    attempt(here, ['grep', '-rlsD', 'skip', value, sites()[1]!.directory]).out !== ''
  assert.equal([isAtHost(used), isAtHost(unused)], [true, false])
})
