// Tests large inputs and results at each kind of host: Slurm through sudo, Grid Engine under a root
// daemon, and the sandbox of the embedded executor. The same commands at the home are the oracle.
// group: own-campuses

import { assert, suite } from '../../harness.ts'
import { storageCampus } from '../files/campuses.ts'
import { inOneBatch } from '../native/batches.ts'
import type { SharedCampus } from '../shared.ts'

const t = suite('campus: large files')
const together = inOneBatch(t)
let campus: SharedCampus
let owner: string
/** The length of each site's log before these tests. */
let logged: ReadonlyMap<string, number>
t.before(async (ctx) => {
  campus = await storageCampus()
  owner = campus.newUser(ctx)
  logged = new Map(campus.sites.map((site) => [site.id, site.log().length]))
})

const inputs = `mkdir -p data/deep; for n in 1 2 3 4 5 6; do seq $n 9999999 | head -c 3M >data/$n; done
mv data/6 'data/deep/a b'; seq 999999 | gzip -1n >z.gz; chmod 600 data/1; chmod 775 data/2; ln -s data/3 link
find . -type f -exec touch -d @1500000000 {} +`
const changes = `stat -c '%n %a %h %Y' data/? >status; gunzip z.gz; cp -p data/1 copy; echo more >>link
printf X | dd of=data/2 conv=notrunc status=none; rm data/4; mv data/deep moved; chmod 400 data/5`
const listing = `rm -f job.sh slurm-*; find . -type f -printf '%p %m\\n' -exec cksum {} + | sort; cat status`

for (const [at, from] of [
  ['slurm', 'embedded'],
  ['sge', 'embedded'],
  ['embedded', 'sge'],
] as const) {
  const user = () => campus.site(from).user(owner)
  const submit = async (cwd: string, script: string, options = ''): Promise<string> => {
    user().write(`${cwd}/job.sh`, `#!/bin/sh -e\n#SBATCH -t 5 -o slurm-out\n${script}\n`)
    const host = campus.site(at)
    const printed = await user().run(
      `sbatch -W ${options} job.sh >&2 || echo failed; cat slurm-out`,
      { cwd, compat: 'slurm', host },
    )
    const fallback = /.*(collecting results failed|links are unavailable|copied to the spool).*/
    assert.equal(fallback.exec(host.log().slice(logged.get(at)))?.[0], undefined)
    return printed
  }

  together(`[FILE-3] a job at ${at} changes its large inputs as it would at home`, async () => {
    const expected = await user().run(
      `mkdir plain-${at}; cd plain-${at}; ${inputs}; ${changes}; ${listing}`,
    )
    // The second job finds the cache unchanged, and copies its inputs because it cannot be repeated.
    for (const options of ['', '--no-requeue']) {
      const cwd = `changes-${at}${options}`
      await user().run(`mkdir ${cwd}; cd ${cwd}; ${inputs}`)
      assert.equal(await submit(cwd, changes, options), '')
      assert.equal(await user().run(listing, { cwd }), expected)
    }
  })

  together(`[FILE-5] later jobs at ${at} read the file that the first has written`, async () => {
    const [cwd, show] = [`steps-${at}`, 'stat -c "%i %a %h" result; cksum result']
    const first = await submit(cwd, `seq 9999999 | head -c 20M >result; ${show}`)
    assert.match(first, await user().run('touch result; cksum result', { cwd }))
    for (const next of [2, 3]) assert.equal(await submit(cwd, `${show}; echo >out.${next}`), first)
  })
}

together(
  '[FILE-3] Slurm replaces the large output of a rank, and git clones large objects',
  async () => {
    const [user, cwd] = [campus.site('embedded').user(owner), 'untraced']
    // slurmstepd 24.11 crashes if it reads the end of srun's input while the ranks read files.
    const step = 'p=$(mktemp -u); mkfifo $p; srun -i in.%t -o rank.%t cat <>$p; rm $p'
    const script = `${step}; git clone -q repo c; ls c; rm -rf c`
    user.write(`${cwd}/job.sh`, `#!/bin/sh -e\n#SBATCH -t 5 -o out\n${script}\n`)
    await user.run(
      `seq 9999999 | head -c 17M >rank.0; mkdir old; echo new >old/data; ln -s old/data in.0
(umask 77; echo private | tee old/rank.0 old/in.0 >rank.0-draft); git init -q repo; cd repo; seq 999999 >f; git add f
git -c user.name=a -c user.email=a@a.example commit -qm f`,
      { cwd },
    )
    const options = { cwd, compat: 'slurm', host: campus.site('slurm') } as const
    assert.equal(
      await user.run('sbatch -W job.sh >&2; cat out; head -n 2 rank.0', options),
      'f\nnew\n',
    )
  },
)

t("[SHARE-2] unchanged inputs do not fill their owner's share of results", async () => {
  const [user, cwd] = [campus.site('slurm').user(owner), 'share']
  user.write(`${cwd}/job.sh`, '#!/bin/sh\n#SBATCH -t 5\nwc -c <data >size.$1\n')
  await user.run('seq 9999999 | head -c 60M >data', { cwd })
  const options = { cwd, compat: 'slurm', host: campus.site('embedded') } as const
  const sizes = await user.run(
    'for n in 1 2; do sbatch -W job.sh $n >&2; done; cat size.*',
    options,
  )
  assert.equal(sizes, '62914560\n'.repeat(2))
})

t('oversized results fail the task without a retry; the error gives size and limit', async () => {
  const user = campus.site('embedded').user(owner)
  assert.match(await user.run('gridnode sites slurm.example'), /results +at most 55 MiB/)
  const { code, out, err } = await user.attempt(`mkdir oversized; cd oversized
    gridnode submit --sites slurm.example -q --out '*.dat' --fetch ../got -- \\
      sh -c 'echo hello; echo 1 >small.dat; truncate -s 11G big.dat'`)
  assert.equal(code, 1)
  assert.match(err.replaceAll(/\s+/g, ' '), "results of 11 GiB exceed the host's limit of 55 MiB")
  assert.equal([user.read('got/stdout'), user.read('got/small.dat')], ['hello\n', '1\n'])
  const job = JSON.parse(await user.run(`gridnode status --json ${out.trim()}`))
  assert.equal(
    [job.taskRows[0].reason, job.contracts.length, job.contracts[0].tasks],
    ['results_too_large', 1, 1],
  )
})
