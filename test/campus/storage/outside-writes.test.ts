// Tests on the campus that writes outside the directory of a job, or above a limit, reach its owner.
// group: own-campuses

import { assert, eventually, suite } from '../../harness.ts'
import { storageCampus } from '../files/campuses.ts'
import { inOneBatch } from '../native/batches.ts'
import { endWork, type SharedCampus } from '../shared.ts'

const t = suite('[ROOT-5] no write of a job vanishes')
const together = inOneBatch(t)
let campus: SharedCampus
t.before(async (ctx) => {
  campus = await storageCampus()
  await campus.site('embedded').user('ada').run('touch .bashrc')
  ctx.after(() => endWork(campus.site('embedded'), 'ada'))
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
    `sbatch -W -t 5 -J ${name} job.sh >&2; [ $? = 79 ] || { cat slurm-*.out >&2; exit 1; }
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
  together(
    `${host} returns files from the parent, a scratch file system and the home`,
    async () => {
      const commands = `mv raw ..; mkdir -p /lustre/ada ~/.ccache; echo M >/lustre/ada/model
      echo H | tee ~/h ~/.ccache/c; chmod -R go-rwx .`
      assert.equal(await outsideResults(host, host, commands, '#SBATCH -o /dev/null'), [
        './gridnode-home/h:H',
        `./home/ada/${host}/raw:R`,
        './lustre/ada/model:M',
      ])
    },
  )

  together(`${host} returns hidden entries of the home directory of a job with roots`, async () => {
    const commands =
      'mkdir -p ~/.store ~/.ccache /lustre; cp raw ~/.ccache; cp raw /lustre; mv raw ~/.store'
    assert.equal(await outsideResults(host, `roots-${host}`, commands, 'source ~/.bashrc'), [
      './home/ada/.store/raw:R',
      './lustre/raw:R',
    ])
  })
}

together('the steps of a task on two nodes share these files', async () => {
  const commands = `echo S >../seed; /usr/bin/srun sh -c 'cp ../seed ../$SLURM_PROCID'; rm ../seed
    echo M >/scratch/$USER/model`
  assert.equal(await outsideResults('slurm', 'steps', commands, '#SBATCH -N 2 -n 4'), [
    ...[0, 1, 2, 3].map((rank) => `./home/ada/steps/${rank}:S`),
    './scratch/ACCOUNT/model:M',
  ])
})

together('a requeued task continues them', async () => {
  const commands = `echo "run \${SLURM_RESTART_COUNT:-0}" >>../log
    [ "$SLURM_RESTART_COUNT" = 1 ] || { scontrol requeue $SLURM_JOB_ID; sleep 300; }`
  const header = '#SBATCH --requeue\ntrue || scontrol requeue $SLURM_JOB_ID'
  assert.equal(await outsideResults('slurm', 'requeued', commands, header), [
    './home/ada/requeued/log:run 0',
    './home/ada/requeued/log:run 1',
  ])
})

t('[RUN-18] only the owner can rescue results above the limit, also after a restart', async () => {
  const [home, host] = [campus.site('embedded'), campus.site('slurm')]
  const [ada, root] = [home.user('ada'), host.user('root')]
  const commands =
    'id -un >who; umask 77; mkdir d; head -c 60M /dev/urandom >d/big; md5sum d/big >sum'
  ada.write('large/job.sh', `#!/bin/sh\n${commands}\n`)
  await ada.attempt('sbatch -W -t 5 -o log job.sh', { cwd: 'large', compat: 'slurm', host })
  const log = ada.read('large/log').replaceAll(/\s+/g, ' ')
  const [, command, job] =
    /until .{16} UTC.*'(gridnode job rescue (\w+) --task \d+)'/.exec(log) ?? []
  assert.ok(command, log)
  assert.match((await ada.run(`gridnode status ${job}`)).replaceAll(/\s+/g, ' '), command)
  const directory = `/shared/gridnode/${(await root.run('ls -t /shared/gridnode/kept | head -n 1')).trim().replace('.', '/')}`
  const asAccount = `runuser -u ${ada.read('large/who').trim()} -- ls ${directory}`
  await eventually(async () => (await root.attempt(asAccount)).err.includes('Permission denied'))
  await host.restart()
  await eventually(async () => (await ada.attempt(`gridnode job peek ${job}`)).code === 0)
  assert.match((await home.user('bob').attempt(command)).err, /not found/)
  assert.match(await ada.run(`${command} saved && cd saved && md5sum -c sum`), /d\/big: OK/)
  // The daemon's account can delete the files without the job account.
  await host.user('gridnode').run(`rm -rf ${directory}`)
})
