// What a task can reach on a site that `gridnode init` has set up: on Slurm through sudo, on Grid
// Engine under a root daemon, and in the sandbox of the embedded executor.
// whole check only
// takes 40 s

import type { HealthResponse } from '../../node/http/api/health.ts'
import { assert, eventually, suite } from '../harness.ts'
import { openCampus, type Campus, type SiteId, type User } from './campus.ts'

const t = suite('job accounts')
let campus: Campus
t.before(async (ctx) => {
  const slurm = { slurm: { configuration: ['PrivateData=jobs'] } }
  const sites = { slurm, sge: { accounts: 'root' as const }, embedded: {} }
  campus = await openCampus(ctx, { sites, set: { 'dataset.system.path': '"/usr/share"' } })
})

const submit = (host: SiteId): string => `gridnode submit --sites ${host}.example -t 5m`

/** Returns the job's id and the real path of its directory, once its task runs. */
async function startSleeper(user: User, host: SiteId): Promise<{ job: string; path: string }> {
  const script = 'umask 077; echo private >secret; echo "at $PWD" >where; exec sleep 280'
  const job = /[0-9a-f]{12}/.exec(await user.run(`${submit(host)} -- sh -c '${script}'`))![0]
  const path = await eventually(
    async () => /^at (.*)$/m.exec((await user.attempt(`gridnode peek ${job} where`)).out)?.[1],
  )
  return { job, path }
}

for (const [host, home] of [
  ['slurm', 'sge'],
  ['sge', 'slurm'],
  ['embedded', 'slurm'],
] as const) {
  t(`a guest at ${host} reaches no key, socket, backup or other task`, async () => {
    const site = campus.site(host)
    const admin = site.user('gridnode')
    await site.user('root').run(`install -d -o ${admin.name} -m 755 /backup`)
    await admin.run('gridnode backup /backup/today && cp -a /backup/today /backup/copy.d')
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
      id -un
      for path in ${paths.join(' ')}; do ! ls -d "$path" 2>/dev/null; done
      chmod +x input && touch "$HOME/file" || echo 'cannot write'
      ln -s /srv/gridnode/keys/network.key link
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

    assert.equal(await bob.run(`gridnode exec ${other.job} -- cat secret`), 'private\n')
    assert.equal(await bob.run(`gridnode peek ${other.job} secret`), 'private\n')
    const sleeps = async (): Promise<boolean> =>
      (await site.user('root').attempt('pgrep -fx "sleep 279"')).code === 0
    const client = await bob.run(
      `gridnode exec ${other.job} -- sleep 279 </dev/null >/dev/null 2>&1 & echo $!`,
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

  t(`a guest at ${host} reads its shared inputs, but cannot change them or the cache`, async () => {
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
  })
}

t("an older site's sandbox shows other file systems, but not the backups", async () => {
  const site = campus.site('embedded')
  const admin = site.user('gridnode')
  await admin.run('echo tool >/backup/tool; sed -i /^sandbox_view/d /srv/gridnode/gridnode.toml')
  await site.restart()
  const out = await site
    .user('ada')
    .run(`gridnode logs $(${submit('embedded')} --quiet --wait -- find /backup -type f)`)
  assert.equal(out, '/backup/tool\n')
  assert.match((await admin.attempt('gridnode health')).out, /any copy of this site's keys/)
})

t('a task whose directory is missing on the compute node is lost by the site', async () => {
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

t('without the sudo rule, health and the job name the cause', async () => {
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
  await eventually(async () =>
    /cannot create its task directories/.test((await ada.attempt(`gridnode why ${job}`)).out),
  )
})
