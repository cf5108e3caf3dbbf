// Tests which jobs stay because of a cluster's prologs and plugins.

import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { addedUse, jobUses } from '../../../../cli/submit/software/home-setup/added-uses.ts'
import { additionsOf } from '../../../../cli/submit/software/home-setup/site-additions.ts'
import { parseSlurmJobStart } from '../../../../node/scheduler/native/job-start.ts'
import type { Dialect } from '../../../../protocol/rules/jobs/job.ts'
import { scanJob } from '../../../../protocol/scripts/shell/scan-job.ts'
import { assert, suite, type Context } from '../../../harness.ts'

const t = suite('prologs and plugins')

/** Returns a function that tells what keeps a script at a cluster with these settings and files. */
function cluster(ctx: Context, settings: string, files: Readonly<Record<string, string>> = {}) {
  const directory = ctx.tmp()
  for (const [name, text] of Object.entries({ 'slurm.conf': '', ...files })) {
    writeFileSync(join(directory, name), text)
  }
  const site = additionsOf(parseSlurmJobStart(`SLURM_CONF = ${directory}/slurm.conf\n${settings}`))
  return (script: string, dialect: Dialect = 'slurm'): string => {
    const env: Record<string, string> = { GIVEN: '1', TMPDIR: '/tmp' }
    const scan = scanJob({ script, args: [], directory: '/home/ada/job', env })
    const lines = scan.scripts[0]!.lines.map((one) => ({ ...one, file: '' }))
    const uses = jobUses({ scan, lines, dialect, own: ['/home/ada'] })
    const text = addedUse(uses, site, { scan, isDefined: (name) => name in env })?.text
    return /^it uses (\S+),/.exec(text ?? '')?.[1] ?? ''
  }
}

const prolog = `#!/bin/bash
export PATH=/usr/bin:/bin
dir=/local/$SLURM_JOB_ID
if [ -n "$SLURM_CPUS_PER_TASK" ]; then echo export OMP_NUM_THREADS=$SLURM_CPUS_PER_TASK; fi
# echo export OLD=1
printf 'export DISK=%s\\nexport TMPDIR=%s\\n' $dir $dir
echo "unset GIVEN"
`

t('[PLATFORM-10] a job stays if it reads a variable that the prolog sets', (ctx) => {
  const stays = cluster(ctx, 'TaskProlog = prolog', { prolog })
  for (const script of [
    'cd "$DISK"',
    'cd ${DISK:-.}',
    'cd $(printenv DISK)',
    'DISK=$DISK/mine; cd $DISK',
    'if [ -e x ]; then\n  DISK=.\nfi\ncd $DISK',
    'if [ "$(hostname)" = laptop ]; then\nDISK=/tmp\nfi\ncd $DISK',
    'case $(hostname) in\nlaptop)\nDISK=/tmp;;\nesac\ncd $DISK',
    '[ -e x ] &&\nDISK=.\ncd $DISK',
    '[ -e x ] || {\necho\nDISK=.\n}\ncd $DISK',
    `python3 -c 'import os; os.chdir(os.environ["DISK"])'`,
    `Rscript -e 'setwd(Sys.getenv("DISK"))'`,
    `perl -e 'chdir $ENV{DISK}'`,
    `awk 'BEGIN { print ENVIRON["DISK"] }'`,
  ]) {
    assert.equal(stays(script), '$DISK', script)
  }
  assert.equal(stays('echo $((OMP_NUM_THREADS / 2))'), '$OMP_NUM_THREADS')
  assert.equal(stays('echo $GIVEN'), '$GIVEN')
  assert.equal([stays('cd $TMPDIR'), stays('cd $TMPDIR', 'pbs')], ['$TMPDIR', ''])
  assert.equal(stays('cd /local/${SLURM_JOB_ID}/x'), '/local/JOBID')
})

t('[PLATFORM-10] other jobs leave a cluster whose prolog shows all that it does', (ctx) => {
  const stays = cluster(ctx, 'TaskProlog = prolog\nProlog[0] = (null)', { prolog })
  for (const script of [
    'export A=1; DISK=$(mktemp -d); cd $DISK',
    'if [ -e x ]; then rm x; fi\nDISK=.\ncd $DISK',
    'srun ./solver # uses $DISK',
    'export OMP_NUM_THREADS=$SLURM_CPUS_PER_TASK\n./solver -t $OMP_NUM_THREADS',
    `python3 -c 'import os; os.environ["OMP_NUM_THREADS"] = "1"'`,
    'PATH=~/bin:$PATH; echo $OLD $DISKS $UNSET $dir >/tmp/log',
    'cd /scratch/ada/$SLURM_JOB_ID',
  ]) {
    assert.equal(stays(script), '', script)
  }
})

t('[PLATFORM-10] an addition that cannot be read keeps jobs with undefined variables', (ctx) => {
  const set = 'TaskProlog = prolog'
  for (const [settings, files] of [
    [set, {}],
    [set, { prolog: '#!/bin/sh\nrun-parts /etc/prolog.d\n' }],
    [set, { prolog: '#!/bin/sh\n. /missing/settings\n' }],
    [set, { prolog: '#!/bin/sh\necho "export $NAME=1"\n' }],
    [set, { prolog: '#!/usr/bin/python3\nimport site_prolog\n' }],
    ['', { 'plugstack.conf': 'include *.plugin\n', 'a.plugin': 'required jobfs.so\n' }],
  ] as const) {
    const stays = cluster(ctx, settings, files)
    const scripts = [
      'cd $JOBFS',
      'cd $SLURM_TMPDIR',
      'cd $TMPDIR',
      'cd /lscratch/$SLURM_JOB_ID',
      'D=/proj/$SLURM_JOB_ID; mkdir $D; cd $D',
      'for F in a b; do echo $F $GIVEN $SLURM_ARRAY_TASK_ID $RANDOM $CONDA_PREFIX; done',
    ]
    assert.equal(
      scripts.map((one) => stays(one)),
      ['$JOBFS', '$SLURM_TMPDIR', '$TMPDIR', '/lscratch/JOBID', '', ''],
      JSON.stringify(files),
    )
  }
  const empty = { 'plugstack.conf': '# required x.so\ninclude none.d/*.conf\n' }
  assert.equal(cluster(ctx, 'Prolog[0] = /missing', empty)('cd $JOBFS'), '')
  assert.equal(cluster(ctx, 'Prolog = /missing')('cd /local/$SLURM_JOBID'), '/local/JOBID')
})

t('[PLATFORM-10] a job stays if it uses a directory that is private to each job', (ctx) => {
  const scripts = ['cd /tmp', 'sort -o /dev/shm/x a', 'cd $TMPDIR', 'cd /disk', 'cd $(mktemp -d)']
  const stays = cluster(ctx, 'JobContainerType = job_container/tmpfs', {
    'job_container.conf': 'BasePath=/local Dirs=/tmp,/disk\n',
  })
  assert.equal(
    scripts.map((one) => stays(one)),
    ['/tmp', '/dev/shm', '$TMPDIR', '/disk', ''],
  )
  assert.equal(cluster(ctx, 'JobContainerType = job_container/none')('cd /tmp'), '')
})
