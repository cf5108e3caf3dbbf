// Tests jobs that use what their home's prologs add. Plain Slurm is the reference.
// group: home-campus

import { assert, suite } from '../../harness.ts'
import type { Campus } from '../campus.ts'
import { inOneBatch } from '../native/batches.ts'
import { nativeUser } from '../native/native-site.ts'
import { slurmDirectory } from '../overflow/overflow-site.ts'
import { homeCampus, setProlog } from './home-campus.ts'
import { waysAt, type Files } from './ways.ts'

let campus: Campus
let owner: string
const t = suite("campus: jobs that use their home's prologs")
const together = inOneBatch(t)
t.before(async (ctx) => {
  const shared = await homeCampus()
  campus = shared
  owner = shared.newUser(ctx)
  const prolog = `#!/bin/sh
mkdir -p /tmp/job.$SLURM_JOB_ID
echo "export SCRATCH_DIR=/tmp/job.$SLURM_JOB_ID"
echo export SLURM_TMPDIR=/tmp/job.$SLURM_JOB_ID
echo "export TMPDIR=/tmp/job.$SLURM_JOB_ID"
echo "export OMP_NUM_THREADS=\${SLURM_CPUS_PER_TASK:-1}"
`
  setProlog(ctx, campus.site('slurm'), prolog)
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
  all: [
    job(`echo \${TMPDIR%.*} \${SLURM_TMPDIR%.*} $OMP_NUM_THREADS >seen\n${staged('$SCRATCH_DIR')}`),
    'it uses $',
  ],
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
  ['overflow', ['quoted', 'replaced']],
  ['departing', ['quoted']],
  ['inCopy', ['all']],
] as const) {
  together(`[PLATFORM-10] ${way}: the job stays, and leaves the files of plain Slurm`, async () => {
    const ways = waysAt(campus, owner, 'export TMPDIR=/tmp')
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

  together(`[PLATFORM-10] ${way}: a job that sets such variables itself leaves`, async () => {
    const files = job(`export OMP_NUM_THREADS=2
SCRATCH_DIR=$(mktemp -d)
echo "$OMP_NUM_THREADS [$UNSET]" >threads
${staged('"$SCRATCH_DIR"')}`)
    const ways = waysAt(campus, owner)
    const seen = await ways[way]('own', files)
    assert.equal([seen.files, seen.isAtHome], [await ways.plain(way, files), false], seen.shown)
  })
}

together(
  '[PLATFORM-10] the reason names the variable or path, and the file that uses it',
  async () => {
    for (const name of ['slurm', 'path', 'threads', 'helper', 'python']) {
      const [files, reason] = cases[name]!
      const shown = await waysAt(campus, owner).preview(name, files)
      assert.match(shown, 'it stays at this site')
      assert.match(shown, reason)
    }
  },
)

t("[PLATFORM-10] a job for another scheduler gets the prolog's variables at its home", async () => {
  const user = nativeUser(campus, 'slurm', 'posix', owner)
  await user.enter('translated')
  user.write(
    'job.sh',
    '#!/bin/bash\n#PBS -l walltime=2:00\ncd $PBS_O_WORKDIR\n' +
      'echo ${SCRATCH_DIR%.*} ${SLURM_TMPDIR%.*} >seen\n',
  )
  await user.run('qsub -W block=true job.sh')
  assert.equal(user.read('seen'), '/tmp/job /tmp/job\n')
})

t('[PLATFORM-10] with a plugin, a job stays if nothing else defines a variable', async (ctx) => {
  const user = nativeUser(campus, 'slurm', 'slurm', owner)
  await user.enter('plugin')
  const explain = async (code: string): Promise<string> => {
    user.write('job.sh', `#!/bin/bash\n${code}\n`)
    const { out, err } = await user.attempt('GIVEN=1 gridnode explain job.sh')
    return /it uses \S+, which [^;]*/.exec((out + err).replaceAll(/\s+/g, ' '))?.[0] ?? ''
  }
  assert.equal(await explain('cd $JOBFS'), '')
  const root = campus.site('slurm').user('root')
  ctx.after(() => root.write(`${slurmDirectory}/plugstack.conf`, ''))
  root.write(`${slurmDirectory}/plugstack.conf`, 'optional jobfs.so\n')
  assert.equal(
    await explain('cd $JOBFS'),
    'it uses $JOBFS, which a prolog or plugin of this cluster may set',
  )
  const defined = 'module load seqtool; read N <list; echo $GIVEN $N $SEQTOOL_ROOT $SLURM_NTASKS'
  assert.equal(await explain(defined), '')
})
