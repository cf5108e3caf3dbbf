// Tests that a job takes its home's additions and node names to another Slurm cluster, which has
// mixed nodes and a prolog of its own. Plain Slurm is the reference.
// group: home-campus

import { assert, eventually, suite } from '../../harness.ts'
import type { Campus } from '../campus.ts'
import { inOneBatch } from '../native/batches.ts'
import { prologFile, homeCampus, setProlog } from './home-campus.ts'
import { waysAt, type Files } from './ways.ts'

const prolog = `#!/bin/sh
/bin/mkdir -p /tmp/job.$SLURM_JOB_ID
echo "export SCRATCH_DIR=/tmp/job.$SLURM_JOB_ID"
echo "export SLURM_TMPDIR=/tmp/job.$SLURM_JOB_ID"
echo "export OMP_NUM_THREADS=\${SLURM_CPUS_PER_TASK:-1}"
echo "export CENTER=lakeside"
echo "export ARCHIVE=/archive/$SLURM_JOB_USER"
if [ "$SLURM_JOB_NAME" = burst ]; then echo "export BURST=1"; fi
`

let campus: Campus
let owner: string
let printed: string
const t = suite("campus: the home's additions and names")
const together = inOneBatch(t)
t.before(async (ctx) => {
  const shared = await homeCampus()
  campus = shared
  owner = shared.newUser(ctx)
  const home = campus.site('slurm')
  setProlog(ctx, home, prolog)
  printed = await home.user('gridnode').run('gridnode admin probe --job-account gridjob1')
  await home.restart()
  await eventually(() => home.user(owner).run('gridnode offers --json | grep tesla_v100_32g'))
})

const job = (code: string): Files => ({ 'job.sh': `#!/bin/bash\n${code}\n`, 'a.dat': '1\n2\n' })
const flat = (text: string): string => text.replaceAll(/\s+/g, ' ')

t('[FACT-1] the probe shows the additions and the translations', () => {
  for (const row of [
    'ARCHIVE nothing',
    'CENTER lakeside',
    'OMP_NUM_THREADS the CPUs per task',
    'SCRATCH_DIR an empty directory',
    'partition small GPU nvidia with 32 GB; a whole node is 3 cores',
    'feature haswell ssse3',
    'feature ib any node',
    'feature secure no translation',
    'gpu:volta GPU v100 with 32 GB',
    'export_software = ["/apps"',
  ])
    assert.match(flat(printed), row)
  assert.equal(/Not examined.*/.exec(printed)?.[0], undefined)
})

const staged = job(`#SBATCH -c 2
ls -A "$SCRATCH_DIR" >before; cp *.dat "$SCRATCH_DIR"/; cd "$SCRATCH_DIR"
{ cat *.dat | wc -l; echo $CENTER; env | grep ^OMP_N
  srun -n 1 -c 1 sh -c 'cat $SCRATCH_DIR/a.dat $SLURM_TMPDIR/a.dat; env | grep ^OMP_N'
} >result.txt 2>&1
cp $SLURM_TMPDIR/result.txt "$SLURM_SUBMIT_DIR"; rm -f *.dat; echo junk >left`)

for (const way of ['overflow', 'departing', 'inCopy'] as const) {
  together(`[FACT-3] ${way}: a job and its steps get scratch, threads and constants`, async () => {
    const ways = waysAt(campus, owner, 'export OMP_NUM_THREADS=9')
    const expected = await ways.plain(way, staged)
    assert.match(expected, /a\.dat:2[^]*OMP_NUM_THREADS=1[^]*OMP_NUM_THREADS=2/)
    const seen = await ways[way]('staged', staged)
    assert.equal([seen.files, seen.isAtHome], [expected, false], seen.shown)
    const host = campus.site('south').user('root')
    await eventually(async () => (await host.run('find /shared/gridnode -name left')) === '')
  })
}

const where = 'echo $(uname -n) $SLURM_CPUS_ON_NODE >where'
for (const [at, [way, directives, expected]] of (
  [
    ['overflow', '--gres=gpu:volta:1', 'n2 1'],
    ['overflow', '-C broadwell --exclusive', 'n2 5'],
    ['departing', '-p small -C gpu,ib -x n1 --gres=gpu:1 --exclusive', 'n2 3'],
  ] as const
).entries()) {
  together(
    `[FACT-4] [FACT-5] [FACT-7] ${way}: ${directives} runs on the host's equivalent`,
    async () => {
      const seen = await waysAt(campus, owner)[way](
        `named${at}`,
        job(`#SBATCH ${directives}\n${where}`),
      )
      assert.equal(
        [/where:(.*)/.exec(seen.files)?.[1], seen.isAtHome],
        [expected, false],
        seen.shown,
      )
    },
  )
}

t('[FACT-7] overflow: a waiting job has the GPU and the memory of its partition', async () => {
  const [user, bob] = [campus.site('slurm').user(owner), campus.site('slurm').user('bob')]
  await bob.run("sbatch -p small -n 3 -o /dev/null --wrap 'sleep 900'")
  await eventually(() => bob.run('squeue -h -u bob -t running | grep .'))
  user.write(
    'all/job.sh',
    '#!/bin/sh\n#SBATCH --mem=0\necho $(uname -n) $SLURM_MEM_PER_NODE >seen\n',
  )
  try {
    await user.run('sbatch -p small,grid -t 2 --gres=gpu:1 job.sh', { cwd: 'all' })
    await eventually(
      async () => assert.equal(await user.run('squeue -h --me -o "%T %r %k"'), '') ?? true,
    )
    assert.equal(user.read('all/seen'), 'n2 3072\n')
  } finally {
    await bob.run('scancel -u bob')
  }
})

together('[FACT-7] overflow: an exclusive job does not take all proxy nodes', async () => {
  const seen = await waysAt(campus, owner).overflow('wide', job('#SBATCH -N 2 --exclusive\ntrue'))
  assert.match(seen.shown, /\|main\|.*entire nodes/)
})

together('[FACT-5] overflow: a job stays for a name without a translation', async () => {
  const seen = await waysAt(campus, owner).overflow('secure', job('#SBATCH -C secure\ntrue'))
  assert.match(seen.shown, /\|main\|.*secure has no equivalent/)
})

t('[FACT-5] submit: the job may leave, and has its own selection at its home', async () => {
  const user = campus.site('slurm').user(owner)
  user.write(
    'own/job.sh',
    '#!/bin/sh\n#SBATCH -t 2 --mem 100 -C haswell --gres=gpu:volta:1\necho $GRIDNODE_SITE $(uname -n)\n',
  )
  for (const site of ['slurm.example', 'south.example']) {
    const command = `gridnode submit --name ${site} --wait --rank 'site == "${site}" ? 1 : 0' job.sh >&2; gridnode logs ${site}`
    assert.match(await user.run(command, { cwd: 'own' }), `${site} n2`)
  }
})

t('[FACT-2] a job stays for an unknown addition, and after a change of the prolog', async () => {
  const user = campus.site('slurm').user(owner)
  const explain = async (code: string): Promise<string> => {
    user.write('stays/job.sh', `#!/bin/bash\n${code}\n`)
    return flat(await user.run('gridnode explain job.sh 2>&1', { cwd: 'stays' }))
  }
  assert.match(await explain('ls $ARCHIVE'), 'it uses $ARCHIVE')
  assert.match(await explain('echo $BURST'), 'it uses $BURST')
  assert.ok(!(await explain('cd $SCRATCH_DIR')).includes('it uses'))
  campus.site('slurm').user('root').write(prologFile, `${prolog}true\n`)
  assert.match(await explain('cd $SCRATCH_DIR'), 'it uses $SCRATCH_DIR')
})
