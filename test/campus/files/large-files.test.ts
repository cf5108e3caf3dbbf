// Tests large inputs and results at each kind of host: Slurm through sudo, Grid Engine under a root
// daemon, and the sandbox of the embedded executor. The same commands at the home are the oracle.

import { assert, suite } from '../../harness.ts'
import { openCampus, type Campus } from '../campus.ts'

const t = suite('campus: large files')
let campus: Campus
t.before(async (ctx) => {
  const slurm = { set: { 'staging.spool_max': '"110MiB"' } }
  campus = await openCampus(ctx, { sites: { slurm, sge: { accounts: 'root' }, embedded: {} } })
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
  const user = () => campus.site(from).user('ada')
  const submit = async (cwd: string, script: string, options = ''): Promise<string> => {
    user().write(`${cwd}/job.sh`, `#!/bin/sh -e\n#SBATCH -t 5 -o slurm-out\n${script}\n`)
    const host = campus.site(at)
    const printed = await user().run(
      `sbatch -W ${options} job.sh >&2 || echo failed; cat slurm-out`,
      { cwd, compat: 'slurm', host },
    )
    const fallback = /.*(collecting results failed|links are unavailable|copied to the spool).*/
    assert.equal(fallback.exec(host.log())?.[0], undefined)
    return printed
  }

  t(`[FILE-3] a job at ${at} changes its large inputs as it would at home`, async () => {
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

  t(`[FILE-5] later jobs at ${at} read the file that the first has written`, async () => {
    const [cwd, show] = [`steps-${at}`, 'stat -c "%i %a %h" result; cksum result']
    const first = await submit(cwd, `seq 9999999 | head -c 20M >result; ${show}`)
    assert.match(first, await user().run('touch result; cksum result', { cwd }))
    for (const next of [2, 3]) assert.equal(await submit(cwd, `${show}; echo >out.${next}`), first)
  })
}

t('[FILE-3] Slurm replaces the large output of a rank, and git clones large objects', async () => {
  const [ada, cwd] = [campus.site('embedded').user('ada'), 'untraced']
  const script = 'srun -o rank.%t echo new; git clone -q repo c; ls c; rm -rf c'
  ada.write(`${cwd}/job.sh`, `#!/bin/sh -e\n#SBATCH -t 5 -o out\n${script}\n`)
  await ada.run(
    `seq 9999999 | head -c 17M >rank.0; git init -q repo; cd repo; seq 999999 >f; git add f
git -c user.name=a -c user.email=a@a.example commit -qm f`,
    { cwd },
  )
  const options = { cwd, compat: 'slurm', host: campus.site('slurm') } as const
  assert.equal(
    await ada.run('sbatch -W job.sh >&2; cat out; head -n 2 rank.0', options),
    'f\nnew\n',
  )
})

t("[SHARE-2] unchanged inputs do not fill their owner's share of results", async () => {
  const [ada, cwd] = [campus.site('slurm').user('ada'), 'share']
  ada.write(`${cwd}/job.sh`, '#!/bin/sh\n#SBATCH -t 5\nwc -c <data >size.$1\n')
  await ada.run('seq 9999999 | head -c 60M >data', { cwd })
  const options = { cwd, compat: 'slurm', host: campus.site('embedded') } as const
  const sizes = await ada.run('for n in 1 2; do sbatch -W job.sh $n >&2; done; cat size.*', options)
  assert.equal(sizes, '62914560\n'.repeat(2))
})
