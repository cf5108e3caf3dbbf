// Tests jobs that use what their home's prologs add. Plain Slurm is the reference.

import { assert, suite } from '../../harness.ts'
import { openCampus, type Campus } from '../campus.ts'
import { inPlace, nativeUser } from '../native/native-site.ts'
import { setUpOverflow, slurmDirectory } from '../overflow/overflow-site.ts'
import { waysAt, type Files } from './ways.ts'

let campus: Campus
const t = suite("campus: jobs that use their home's prologs")
t.before(async (ctx) => {
  const configuration = [
    `AuthInfo=socket=${slurmDirectory}/munge/socket,cred_expire=10`,
    'TaskProlog=/apps/task-prolog',
  ]
  const prolog = `#!/bin/sh
mkdir -p /tmp/job.$SLURM_JOB_ID
echo "export SCRATCH_DIR=/tmp/job.$SLURM_JOB_ID"
echo export SLURM_TMPDIR=/tmp/job.$SLURM_JOB_ID
echo "export TMPDIR=/tmp/job.$SLURM_JOB_ID"
echo "export OMP_NUM_THREADS=\${SLURM_CPUS_PER_TASK:-1}"
`
  campus = await openCampus(ctx, {
    sites: {
      slurm: {
        slurm: { configuration },
        prepare: (site) => site.user('root').write('/apps/task-prolog', prolog),
      },
      embedded: {},
    },
    set: inPlace,
  })
  await setUpOverflow(campus.site('slurm'))
})

const job = (code: string, more: Files = {}): Files => ({
  'job.sh': `#!/bin/bash\n${code}\n`,
  'a.dat': '1\n2\n',
  ...more,
})
const staged = (word: string): string => `cp *.dat ${word}; cd ${word}
cat *.dat | wc -l >result.txt; cp result.txt "$SLURM_SUBMIT_DIR"; rm -f *.dat`

const python = '#!/usr/bin/python3\nimport os\nprint(os.environ.get("SCRATCH_DIR", "")[:8])\n'
const cases: Readonly<Record<string, readonly [Files, reason: string]>> = {
  quoted: [job(staged('"$SCRATCH_DIR"')), 'line 2: it uses $SCRATCH_DIR'],
  slurm: [job(staged('$SLURM_TMPDIR')), 'it uses $SLURM_TMPDIR'],
  unquoted: [job(staged('$SCRATCH_DIR')), 'it uses $SCRATCH_DIR'],
  replaced: [job('echo ${TMPDIR%.*} >result.txt'), 'it uses $TMPDIR'],
  path: [job(staged('/tmp/job.$SLURM_JOB_ID')), 'it uses /tmp/job.JOBID'],
  threads: [job('echo $((OMP_NUM_THREADS * 2)) >result.txt'), 'it uses $OMP_NUM_THREADS'],
  helper: [
    job('./stage.sh', { 'stage.sh': `#!/bin/sh\n${staged('"$SCRATCH_DIR"')}\n` }),
    'stage.sh, line 2: it uses $SCRATCH_DIR',
  ],
  python: [job('./where.py >result.txt', { 'where.py': python }), 'where.py, line 3: it uses'],
}

for (const [way, names] of [
  ['overflow', Object.keys(cases)],
  ['departing', ['quoted']],
  ['inCopy', ['quoted', 'slurm', 'replaced', 'threads']],
] as const) {
  t(`[PLATFORM-10] ${way}: the job stays, and leaves the files of plain Slurm`, async () => {
    const ways = waysAt(campus, 'export TMPDIR=/tmp')
    const compare = async (name: string): Promise<void> => {
      const [files, reason] = cases[name]!
      const expected = await ways.plain(`${way}-${name}`, files)
      assert.match(expected, './a.dat:2')
      assert.match(expected, './result.txt:')
      const seen = await ways[way](name, files)
      assert.equal([name, seen.files, seen.isAtHome], [name, expected, true], seen.shown)
      assert.match(seen.shown.replaceAll(/\s+/g, ' '), reason)
    }
    await Promise.all(names.map(compare))
  })

  t(`[PLATFORM-10] ${way}: a job that sets such variables itself leaves`, async () => {
    const files = job(`export OMP_NUM_THREADS=2
SCRATCH_DIR=$(mktemp -d)
echo "$OMP_NUM_THREADS [$UNSET]" >threads
${staged('"$SCRATCH_DIR"')}`)
    const ways = waysAt(campus)
    const seen = await ways[way]('own', files)
    assert.equal([seen.files, seen.isAtHome], [await ways.plain(way, files), false], seen.shown)
  })
}

t("[PLATFORM-10] a job for another scheduler gets the prolog's variables at its home", async () => {
  const ada = nativeUser(campus, 'slurm', 'posix')
  await ada.enter('translated')
  ada.write(
    'job.sh',
    '#!/bin/bash\n#PBS -l walltime=2:00\ncd $PBS_O_WORKDIR\n' +
      'echo ${SCRATCH_DIR%.*} ${SLURM_TMPDIR%.*} >seen\n',
  )
  await ada.run('qsub -W block=true job.sh')
  assert.equal(ada.read('seen'), '/tmp/job /tmp/job\n')
})

t('[PLATFORM-10] with a plugin, a job stays if nothing else defines a variable', async () => {
  const ada = nativeUser(campus, 'slurm', 'slurm')
  await ada.enter('plugin')
  const explain = async (code: string): Promise<string> => {
    ada.write('job.sh', `#!/bin/bash\n${code}\n`)
    const { out, err } = await ada.attempt('GIVEN=1 gridnode explain job.sh')
    return /it uses \S+, which [^;]*/.exec((out + err).replaceAll(/\s+/g, ' '))?.[0] ?? ''
  }
  assert.equal(await explain('cd $JOBFS'), '')
  campus.site('slurm').user('root').write(`${slurmDirectory}/plugstack.conf`, 'optional jobfs.so\n')
  assert.equal(
    await explain('cd $JOBFS'),
    'it uses $JOBFS, which a prolog or plugin of this cluster may set',
  )
  const defined = 'module load seqtool; read N <list; echo $GIVEN $N $SEQTOOL_ROOT $SLURM_NTASKS'
  assert.equal(await explain(defined), '')
})
