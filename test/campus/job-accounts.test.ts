// Tests what a task can access at a site that `gridnode init` has set up: on Slurm through sudo, on
// Grid Engine under a root daemon, and in the sandbox of the embedded executor.

import type { AccountHistory, GuestsResponse } from '../../protocol/api/guests.ts'
import type { HealthResponse } from '../../protocol/api/health.ts'
import { assert, eventually, suite } from '../harness.ts'
import { overlapping } from '../overlap.ts'
import { openCampus, type Campus, type SiteId, type User } from './campus.ts'
import { setTemporarily } from './shared.ts'

const t = suite('campus: Unix accounts for jobs')
const [access, strayJobs] = [overlapping(t, 6), overlapping(t, 2)]
let campus: Campus
t.before(async (ctx) => {
  const slurm = { slurm: { configuration: ['PrivateData=jobs'] } }
  const sites = { slurm, sge: { accounts: 'root' as const }, embedded: {} }
  campus = await openCampus(ctx, { sites, set: { 'dataset.system.path': '"/usr/share"' } })
})

const submit = (host: SiteId): string => `gridnode submit --sites ${host}.example -t 5m`

/** Returns the job's id and the real path of its directory, once its task runs. */
async function startSleeper(user: User, host: SiteId): Promise<{ job: string; path: string }> {
  const script = 'umask 077; mkdir d; echo private >d/secret; echo "at $PWD" >where; exec sleep 280'
  const job = /[0-9a-f]{12}/.exec(await user.run(`${submit(host)} -- sh -c '${script}'`))![0]
  const path = await eventually(
    async () => /^at (.*)$/m.exec((await user.attempt(`gridnode job peek ${job} where`)).out)?.[1],
  )
  return { job, path }
}

for (const [host, home] of [
  ['slurm', 'sge'],
  ['sge', 'slurm'],
  ['embedded', 'slurm'],
] as const) {
  access(`a guest at ${host} cannot access keys, sockets, backups or other tasks`, async () => {
    const site = campus.site(host)
    const admin = site.user('gridnode')
    await site.user('root').run(`install -d -o ${admin.name} -m 755 /backup`)
    await admin.run('gridnode admin backup /backup/today && cp -a /backup/today /backup/copy.d')
    const [ada, bob] = [campus.site(home).user('ada'), site.user('bob')]
    const other = await startSleeper(bob, host)
    const paths = [
      '/srv/gridnode/keys',
      '/srv/gridnode/db',
      '/srv/gridnode/chunks',
      '/srv/gridnode/admin.sock',
      '/srv/gridnode/node.sock',
      '/backup/today/keys',
      '/backup/copy.d/keys',
      other.path + '/.',
    ]
    ada.write(
      `${host}/probe.sh`,
      `#!/bin/sh
      grep ":x:$(id -u):" /etc/passwd | tail -n 1 | cut -d : -f 1
      for path in ${paths.join(' ')}; do ! ls -d "$path" 2>/dev/null; done
      chmod +x input && touch "$HOME/file" || echo 'cannot write'
      ln -s /srv/gridnode/keys/network.key link
      mkfifo .gridnode/modes
      umask 077; mkdir closed; cp input closed/copy; chmod 700 . .gridnode`,
    )
    ada.write(`${host}/input`, 'data\n')
    await ada.attempt(`${submit(host)} --in input --out closed --out 'l*' --fetch got probe.sh`, {
      cwd: host,
    })
    const got = (name: string): Promise<string> =>
      ada.run(`find got -name ${name} -type f -exec cat {} +`, { cwd: host })
    assert.match(await got('stdout'), host === 'embedded' ? /^gridnode\n$/ : /^gridjob\d\n$/)
    assert.equal(await got('copy'), 'data\n')
    assert.equal(await got('link'), '')

    assert.equal(await bob.run(`gridnode job peek ${other.job} d/secret`), 'private\n')
    const read = `gridnode job exec ${other.job} -- sh -c 'cat d/secret; stat -c %a d d/secret'`
    assert.equal(await bob.run(read), 'private\n700\n600\n')
    const sleeps = async (): Promise<boolean> =>
      (await site.user('root').attempt('pgrep -fx "sleep 279"')).code === 0
    const client = await bob.run(
      `gridnode job exec ${other.job} -- sleep 279 </dev/null >/dev/null 2>&1 & echo $!`,
    )
    await eventually(sleeps, { what: 'the process starts' })
    await bob.run(`kill ${client}`)
    await eventually(async () => !(await sleeps()), { what: 'the process ends with its client' })
    await bob.run(`gridnode cancel ${other.job}`)
    await eventually(() => !site.user('root').exists(other.path), { what: 'the cleanup' })
    const { findings } = await site.client.get<HealthResponse>('/v1/health')
    assert.equal(
      findings.filter(({ check }) => /isolation|job_accounts/.test(check)),
      [],
    )
  })

  access(
    `a guest at ${host} reads its shared inputs, but cannot change them or the cache`,
    async () => {
      const [ada, cwd] = [campus.site(home).user('ada'), `data-${host}`]
      ada.write(`${cwd}/table`, 'x'.repeat(2 ** 20))
      for (const name of ['a', 'b']) ada.write(`${cwd}/reads/${name}`, `${name}\n`)
      ada.write(
        `${cwd}/job.sh`,
        `#!/bin/sh
#SBATCH -t 5
      exec 2>/dev/null
      shared=$(readlink table)
      chmod u+w table || echo x >>table || rm -f "$shared" || ls "\${shared%/*.data/*}/cache/files"
      wc -c <table; cat reads/* "$GRIDNODE_INPUT"; ls -d db/misc`,
      )
      const inputs = "--in table,readonly --in data:system=db --each 'reads/*'"
      await ada.run(`${submit(host)} ${inputs} --fetch got job.sh`, { cwd })
      const got = await ada.run('cat $(find got -type f | sort); find got -type l', { cwd })
      assert.equal(got, '1048576\na\na\ndb/misc\n1048576\nb\nb\ndb/misc\n')
    },
  )
}

async function reconfigure(id: SiteId, edit: string): Promise<void> {
  const admin = campus.site(id).user('gridnode')
  await admin.run(`sed -i '${edit}' /srv/gridnode/gridnode.toml && gridnode admin reload`)
}

/** Runs a script and returns the job's id and output. The job is declared, because a checked one could not misbehave. */
async function runJob(user: User, host: SiteId, script: string): Promise<[string, string]> {
  user.write('pool/job.sh', `#!/bin/sh\n${script}\n`)
  const job = (
    await user.run(`${submit(host)} --no-share --quiet --wait job.sh`, { cwd: 'pool' })
  ).trim()
  return [job, await user.run(`gridnode logs ${job}`)]
}

for (const [host, home, stray, list] of [
  [
    'slurm',
    'sge',
    '/usr/bin/sbatch --parsable -J "$SLURM_JOB_NAME" -o /dev/null -D / -t 9 --wrap "sleep 500"',
    'squeue -h',
  ],
  ['sge', 'slurm', '/usr/bin/qsub -terse -o /dev/null -j y -wd / -b y sleep 500', "qstat -u '*'"],
] as const) {
  strayJobs(
    `[ACCOUNT-6] [ACCOUNT-7] ${host} cancels a job that a guest submits directly to the scheduler, and reports who`,
    async () => {
      const site = campus.site(host)
      const [admin, root] = [site.user('gridnode'), site.user('root')]
      const [job, out] = await runJob(campus.site(home).user('ada'), host, `id -un; ${stray}`)
      const [account = '', id = ''] = out.trim().split('\n')
      assert.match(id, /^\d+$/)
      await eventually(async () => (await root.run(list)) === '', { what: 'the cancellation' })
      const { strays = [] } = await site.client.get<GuestsResponse>('/v1/guests')
      assert.equal(
        strays.map(({ localId }) => localId),
        [id],
      )
      const owner = `ada@${home}.example`
      const row = new RegExp(`^${id} +${account} +${owner} `, 'm')
      assert.match(await admin.run('gridnode admin guests'), row)
      assert.match(await admin.run(`gridnode admin guests who ${id}`), row)
      const finding = `${owner} submitted scheduler job ${id} as ${account}`
      await eventually(async () => (await admin.attempt('gridnode health')).out.includes(finding))

      const { jobs } = JSON.parse(
        await admin.run(`gridnode admin guests who ${owner} --json`),
      ) as AccountHistory
      const own = jobs.find((one) => one.job?.startsWith(job))!
      assert.match(
        await admin.run(`gridnode admin guests who ${own.localId}_0`),
        `${account}  ${owner}`,
      )
      assert.match(await admin.run('gridnode admin guests who ada'), 'or USER@SITE')
      // The guest's earlier jobs had the same account.
      assert.equal([...new Set(jobs.map((one) => one.account))], [account])
      assert.match(site.log(), new RegExp(`submitted a scheduler job.*${account}.*ada.*${job}`))
      assert.match(site.log(), new RegExp(`did not submit.*${id}.*${account}.*ada`))
      const denied = await site.user('bob').attempt(`gridnode admin guests who ${id}`)
      assert.equal([denied.code === 0, denied.out], [false, ''])
    },
  )
}

t(
  "a scheduler job that keeps running after forging its tasks' exit records is cancelled",
  async () => {
    const root = campus.site('slurm').user('root')
    const ada = campus.site('slurm').user('ada')
    // The first task claims that its job has run both tasks, and then itself again.
    ada.write(
      'forged/job.sh',
      `#!/bin/sh
    own=.gridnode/$GRIDNODE_TRANCHE
    [ "\${PWD##*/}" = 0 ] || exit 0
    until [ -s ../1/$own.end ]; do sleep 0.1; done
    cp $own.start ../1/$own.start && cp ../1/$own.end $own.end && printf '1\\n0\\n' >$own.next
    exec sleep 278`,
    )
    await ada.run(`${submit('slurm')} --array 0-1 --wait job.sh`, { cwd: 'forged' })
    await eventually(async () => (await root.run('squeue -h')) === '', { what: 'the cancellation' })
  },
)

t(
  "[ACCOUNT-5] the previous user's files, processes and jobs are removed when an account is reassigned",
  async () => {
    const site = campus.site('slurm')
    const [admin, root] = [site.user('gridnode'), site.user('root')]
    await reconfigure('slurm', 's/^pool = .*/pool = ["gridjob4"]/')
    // The stray job of a local user continues until the account is reassigned. The script hides the
    // path of the scratch directory, so that no copy of it is sent with the job.
    const [, out] = await runJob(
      site.user('ada'),
      'slurm',
      `/usr/bin/sbatch --parsable -H -o /dev/null -D / --wrap true
    scratch=$(echo _scratch_gridjob4 | tr _ /)
    for place in /tmp /dev/shm "$scratch"; do
      mkdir -p "$place/left/closed" && echo secret >"$place/left/closed/file"
      chmod 0 "$place/left/closed"
    done
    chmod 777 "$scratch"`,
    )
    const id = out.trim()
    const scratch = 'stat -c %a /scratch/gridjob4; ls /scratch/gridjob4'
    assert.equal(await root.run(scratch), '777\nleft\n')
    await root.run(`for name in gridjob4 gridjob3 bob; do
    setpriv --reuid=$name --regid=$name --clear-groups sh -c \\
      "touch /tmp/of-$name; setsid sleep 600 </dev/null >/dev/null 2>&1 &"
  done`)
    await eventually(async () =>
      new RegExp(`^${id} .* active$`, 'm').test(await admin.run('gridnode admin guests')),
    )
    // A node removes only files that are a few seconds old.
    await eventually(async () => (await root.run('find /local/*/left -prune -cmin +0.12')) !== '')
    const before = new Date().toISOString()

    const [, seen] = await runJob(
      campus.site('sge').user('bob'),
      'slurm',
      `id -un; ls -d /tmp/left /dev/shm/left 2>/dev/null
    /usr/bin/squeue -h -o %i | grep -vx "$SLURM_JOB_ID"; pgrep -u gridjob4 -fx 'sleep 600'; :`,
    )
    assert.equal(seen, 'gridjob4\n')
    assert.equal(await root.run(scratch), '700\n')
    assert.equal(await root.run('ls /tmp/of-*'), '/tmp/of-bob\n/tmp/of-gridjob3\n')
    const sleepers = "ps -o user= -p $(pgrep -d, -fx 'sleep 600') | sort"
    assert.equal(await root.run(sleepers), 'bob\ngridjob3\n')

    await site.restart()
    const who = async (options: string): Promise<string[]> => {
      const text = await admin.run(`gridnode admin guests who gridjob4 --json ${options}`)
      return (JSON.parse(text) as AccountHistory).assignments.map(
        (one) => `${one.user}@${one.home}`,
      )
    }
    assert.equal(await who(`--at ${before}`), ['ada@slurm.example'])
    assert.equal((await who('')).slice(-2), ['ada@slurm.example', 'bob@sge.example'])
    assert.match(site.log(), /released a pool account.*gridjob4.*ada/)
    assert.match(site.log(), /assigned a pool account.*gridjob4.*sge\.example.*bob/)
  },
)

t(
  '[ACCOUNT-5] a pool account with a home directory is not cleaned up between users, and health warns',
  async () => {
    const site = campus.site('slurm')
    const root = site.user('root')
    await root.run(`install -d -o gridjob3 /home/gridjob3
    sed -i '/^gridjob3:/s|/var/empty|/home/gridjob3|' /etc/passwd`)
    await reconfigure('slurm', 's/^pool = .*/pool = ["gridjob3"]/')
    assert.equal((await runJob(site.user('ada'), 'slurm', 'id -un'))[1], 'gridjob3\n')
    await root.run("ls /tmp/of-gridjob3 && pgrep -u gridjob3 -fx 'sleep 600'")
    await eventually(async () =>
      /gridjob3 passes to other users without a cleanup, because it has a home/.test(
        (await site.user('gridnode').attempt('gridnode health')).out,
      ),
    )
    await reconfigure('slurm', 's/^pool = .*/pool = ["gridjob1", "gridjob2", "gridjob4"]/')
  },
)

t(
  "with sudo, a job runs under the user's own account only if that account has a private group",
  async () => {
    const site = campus.site('slurm')
    await site.user('root').run(`usermod -g users bob && usermod -aG users,ada gridnode
    sed -i 's/GRIDNODE_JOBS = /&ada, bob, /' /etc/sudoers.d/gridnode`)
    await reconfigure('slurm', 's/^map = .*/map = ["* * * = {user}"]/')
    await site.restart()
    const home = campus.site('sge')
    assert.equal((await runJob(home.user('ada'), 'slurm', 'id -un'))[1], 'ada\n')
    const bob = home.user('bob')
    const job = (await bob.run(`${submit('slurm')} --quiet -- true`)).trim()
    await eventually(async () =>
      /job files of bob through its primary group users/.test(
        (await bob.attempt(`gridnode why ${job}; gridnode status ${job}`)).out,
      ),
    )
    await bob.attempt(`gridnode cancel ${job}`)
    await reconfigure('slurm', 's/^map = .*/map = ["* * * = pool"]/')
  },
)

t(
  "with /backup in sandbox_paths, a task can list files in /backup, but not the site's backups",
  async () => {
    const site = campus.site('embedded')
    const admin = site.user('gridnode')
    await admin.run(`echo tool >/backup/tool; sed -i -e /^sandbox_paths/d \\
      -e '/^.scheduler.$/a sandbox_paths = ["/backup"]' /srv/gridnode/gridnode.toml`)
    await site.restart()
    const out = await site
      .user('ada')
      .run(`gridnode logs $(${submit('embedded')} --quiet --wait -- find /backup -type f)`)
    assert.equal(out, '/backup/tool\n')
  },
)

t('reports a task whose directory is missing on the compute node as lost', async () => {
  const site = campus.site('slurm')
  await site.user('root').run(`for pid in $(pgrep -x slurmd); do
    nsenter --target=$pid --mount mount -t tmpfs none /shared; done`)
  const ada = site.user('ada')
  const job = (await ada.run(`${submit('slurm')} --quiet -- true`)).trim()
  await eventually(async () =>
    /cannot access the task directory/.test(
      (await ada.attempt(`gridnode why ${job}; gridnode status ${job}`)).out,
    ),
  )
  await ada.attempt(`gridnode cancel ${job}`)
})

t(
  'if the sudoers rule for job accounts is missing, gridnode health and why report the cause',
  async () => {
    const site = campus.site('slurm')
    await site.user('root').run('rm /etc/sudoers.d/gridnode')
    await site.restart()
    const admin = site.user('gridnode')
    const health = await eventually(async () =>
      /.*cannot switch to gridjob1.*/.exec((await admin.attempt('gridnode health')).out),
    )
    assert.match(health[0], /sudo/)
    const ada = site.user('ada')
    const job = /[0-9a-f]{12}/.exec(await ada.run(`${submit('slurm')} -- true`))![0]
    let why = ''
    await eventually(async () => {
      why = (await ada.attempt(`gridnode why ${job}`)).out
      return /cannot create its task directories|cannot switch to gridjob/.test(why)
    }).catch((cause: unknown) => {
      throw new Error(`the cause is not in:\n${why}`, { cause })
    })
  },
)

t('Grid Engine with a root daemon and the embedded executor pass the probe', async (ctx) => {
  await setTemporarily(ctx, campus.site('sge'), { 'scheduler.bubblewrap': 'false' })
  const sge = await campus
    .site('sge')
    .user('gridnode')
    .run('gridnode admin probe --job-account gridjob2')
  assert.match(
    sge,
    /^PASSED: sge\.example passed 1 test job\n[^]*runs as gridjob2[^]*offered modules/,
  )
  assert.match(sge, /note bubblewrap[^]*→ set scheduler\.bubblewrap = true/)
  const embedded = await campus.site('embedded').user('gridnode').run('gridnode admin probe')
  assert.match(embedded, /^PASSED[^]*in a sandbox[^]*offered modules/)
})
