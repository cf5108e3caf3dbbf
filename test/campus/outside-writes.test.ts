// Tests on the campus that what a job writes outside its directory reaches its owner.
//
// full suite only

import { assert, suite } from '../harness.ts'
import { openCampus, type Campus } from './campus.ts'

const t = suite('[ROOT-5] writes outside the directory of a job')

let campus: Campus
t.before(async (ctx) => {
  campus = await openCampus(ctx, { sites: { embedded: {}, slurm: {} } })
})

/** Runs commands whose paths the scan cannot see. Returns the results outside the job's directory. */
async function outsideResults(
  host: 'slurm' | 'embedded',
  name: string,
  commands: string,
  header = '',
) {
  const ada = campus.site('embedded').user('ada')
  const hidden = Buffer.from(commands).toString('base64')
  ada.write(`${name}/run/raw`, 'R\n')
  ada.write(
    `${name}/run/job.sh`,
    `#!/bin/bash -e\n${header}\neval "$(echo ${hidden} | base64 -d)"\n`,
  )
  const out = await ada.run(
    `sbatch -W -t 5 -J ${name} job.sh >&2 || { cat slurm-*.out >&2; exit 1; }
    gridnode fetch ${name} ~/${name}.fetched >&2 && cd ~/${name}.fetched/.gridnode-roots &&
    grep -r '' . --exclude-dir=.local --exclude='.*rc' --exclude='.*profile'; find . -name .local -prune -o \\( -empty ! -name '.*' -o -type l \\) -print`,
    { cwd: `${name}/run`, compat: 'slurm', host: campus.site(host) },
  )
  return out
    .replaceAll(/gridjob\d/g, 'ACCOUNT')
    .trim()
    .split('\n')
    .toSorted()
}

for (const host of ['slurm', 'embedded'] as const) {
  t(`${host} returns files from the parent, a scratch file system and the home`, async () => {
    const commands = `mv raw ..; mkdir -p /lustre/ada ~/.cache; echo M >/lustre/ada/model
      echo H | tee ~/h ~/.cache/c; chmod -R go-rwx .`
    assert.equal(await outsideResults(host, host, commands), [
      './gridnode-home/h:H',
      `./home/ada/${host}/raw:R`,
      './lustre/ada/model:M',
    ])
  })

  t(`${host} returns hidden entries of the home directory of a job with roots`, async () => {
    const commands =
      'mkdir -p ~/.store ~/.cache /lustre; cp raw ~/.cache; cp raw /lustre; mv raw ~/.store'
    assert.equal(await outsideResults(host, `roots-${host}`, commands, 'source ~/.bashrc'), [
      './home/ada/.store/raw:R',
      './lustre/raw:R',
    ])
  })
}

t('the steps of a task on two nodes share these files', async () => {
  const commands = `echo S >../seed; /usr/bin/srun sh -c 'cp ../seed ../$SLURM_PROCID'; rm ../seed
    echo M >/scratch/$USER/model`
  assert.equal(await outsideResults('slurm', 'steps', commands, '#SBATCH -N 2 -n 4'), [
    ...[0, 1, 2, 3].map((rank) => `./home/ada/steps/${rank}:S`),
    './scratch/ACCOUNT/model:M',
  ])
})

t('a requeued task continues them', async () => {
  const commands = `echo "run \${SLURM_RESTART_COUNT:-0}" >>../log
    [ "$SLURM_RESTART_COUNT" = 1 ] || { scontrol requeue $SLURM_JOB_ID; sleep 300; }`
  const header = '#SBATCH --requeue\ntrue || scontrol requeue $SLURM_JOB_ID'
  assert.equal(await outsideResults('slurm', 'requeued', commands, header), [
    './home/ada/requeued/log:run 0',
    './home/ada/requeued/log:run 1',
  ])
})
