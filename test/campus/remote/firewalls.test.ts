// Two sites that accept no connections trade through a relay, one of them only through an HTTP
// proxy and nginx. Users submit from a login node that cannot see the daemon's sockets.

import { execFileSync } from 'node:child_process'
import type { HealthResponse } from '../../../protocol/api/health.ts'
import { assert, eventually, suite } from '../../harness.ts'
import { openCampus, type Campus, type CampusSite, type SiteId } from '../campus.ts'
import { proxyPassword, proxyUrl, tunnelUrl } from './perimeter.ts'

const t = suite('campus: sites behind firewalls')

let campus: Campus

t.before(async (ctx) => {
  campus = await openCampus(ctx, {
    sites: { hub: {}, firewalled: {}, proxied: {} },
  })
})

/** 9 MiB are enough for a parallel transfer. The job ends only if `logs -f` and `exec` work. */
async function trade(homeId: SiteId, hostId: SiteId): Promise<void> {
  const [ada, host] = [campus.site(homeId).user('ada'), campus.site(hostId)]
  const script = 'echo started; until test -e go; do sleep 0.1; done; cat data data >copy; cat go'
  const printed = await ada.run(`set -eo pipefail; mkdir ${hostId}; cd ${hostId}
    head -c 9M /dev/urandom >data
    job=$(gridnode submit -q --sites ${host.name} -t 5m --in data --out copy -- sh -c '${script}')
    gridnode logs -f $job | {
      read -r line; echo $line
      gridnode exec $job -- sh -c 'echo entered >new; mv new go' >&2 </dev/null
      cat
    }
    until gridnode status $job --json | grep -q '"state": "done"'; do sleep 0.2; done
    gridnode fetch $job results >&2
    cat data data | cmp - results/copy`)
  assert.equal(printed, 'started\nentered\n')
}

async function canConnect(from: CampusSite, to: SiteId, port: number): Promise<boolean> {
  const address = campus.network.listen(to).split('/')[2]
  const probe = `timeout 1 bash -c ': </dev/tcp/${address}/${port}'`
  return (await from.user('ada').attempt(probe)).code === 0
}

t('the firewalls block inbound connections, and outbound ones that bypass the proxy', async () => {
  const [hub, proxied] = [campus.site('hub'), campus.site('proxied')]
  assert.equal(
    await Promise.all([
      canConnect(hub, 'firewalled', 7700),
      canConnect(hub, 'proxied', 7700),
      canConnect(proxied, 'hub', 7700),
      canConnect(proxied, 'hub', 443),
    ]),
    [false, false, false, false],
  )
})

t("two firewalled sites run each other's jobs, with logs -f and exec", async () => {
  await Promise.all([trade('firewalled', 'proxied'), trade('proxied', 'firewalled')])
  const peers = await campus.site('firewalled').user('gridnode').run('gridnode peers')
  assert.match(peers, /proxied\.example +up via hub\.example/)
  // The hub sees the address of the proxy, not that of its own web server.
  const proxy = campus.network.listen('proxy').split('/')[2]
  assert.match(campus.site('hub').log(), `/ip4/${proxy}/tcp/0/ws`)
})

t(
  'join reports why a tunnel fails: no Upgrade header, proxy refusal or invalid certificate',
  async () => {
    const admin = campus.site('proxied').user('gridnode')
    const input = await campus.site('hub').user('gridnode').run('gridnode invite')
    await admin.run(
      `gridnode init --dir new --scheduler none --set network.proxy=${proxyUrl} c.example`,
    )
    const cases = [
      [
        '',
        'https://hub.example/plain',
        'no_tunnel',
        /with 400: .* must pass on the Upgrade header/,
      ],
      ['', 'https://hub.example:7700/', 'proxy', /proxy:3128 refused hub\.example:7700 with 403/],
      [
        'NODE_EXTRA_CA_CERTS=',
        tunnelUrl,
        'no_tunnel',
        /certificate of hub\.example:443 is invalid/,
      ],
      [
        `sed -i s/${proxyPassword}/wrong/ new/gridnode.toml;`,
        tunnelUrl,
        'proxy',
        /name or password/,
      ],
    ] as const
    for (const [prefix, url, code, message] of cases) {
      const join = `${prefix} gridnode join --dir new --json --via ${url} -`
      const { out, err } = await admin.attempt(join, { input })
      assert.match(out + err, message)
      assert.match(out + err, new RegExp(`"code": ?"${code}"`))
    }
  },
)

t('a user on a separate login node submits jobs without running gridnode login', async () => {
  const site = campus.site('firewalled')
  const bob = site.onLoginNode('bob')
  assert.equal(await bob.run('hostname; ls -A /srv'), 'firewalled-login\n')
  assert.equal(await bob.run('find $GRIDNODE_DIR/ -maxdepth 1 -type s'), '')
  bob.write('name', 'bob\n')
  await bob.run(`gridnode submit --sites proxied.example -t 5m --in name --out greeting \\
    --fetch results -- sh -c 'echo hello $(cat name) >greeting'`)
  assert.equal(bob.read('results/greeting'), 'hello bob\n')

  bob.write('work/job.sh', '#!/bin/sh\n#SBATCH -t 5 -o job.out\ncat input\n')
  bob.write('work/input', 'from the login node\n')
  await bob.run('sbatch -W job.sh', { cwd: 'work', compat: 'slurm', host: campus.site('proxied') })
  assert.equal(bob.read('work/job.out'), 'from the login node\n')
  const jobs = JSON.parse(await bob.run('gridnode status --all --json')) as { user: string }[]
  assert.equal(jobs.filter(({ user }) => user === 'bob').length, 2)
})

t('all ledgers verify, the sites are healthy, and the proxy password is not logged', async () => {
  const auditor = campus.site('hub').user('gridnode')
  let round = 0
  await eventually(async () => {
    const directory = `ledgers-${round++}`
    await auditor.run(`mkdir ${directory}`)
    await Promise.all(
      campus.sites.map(async (site) => {
        const admin = site.user('gridnode')
        const path = `/tmp/${directory}`
        await admin.run(`gridnode ledger export ${path}`)
        execFileSync('cp', ['-r', admin.path(path), auditor.path(`${directory}/${site.name}`)])
      }),
    )
    execFileSync('chmod', ['-R', 'a+rX', auditor.path(directory)])
    const report = JSON.parse(await auditor.run(`gridnode verify --json ${directory}`)) as {
      verdict: string
      findings: unknown[]
      openHolds: unknown[]
    }
    assert.equal([report.verdict, report.findings, report.openHolds], ['holds', [], []])
    return true
  })
  for (const id of ['firewalled', 'proxied'] as const) {
    const { findings } = await campus.site(id).client.get<HealthResponse>('/v1/health')
    assert.equal(
      findings.filter(({ check }) => check !== 'new_members'),
      [],
    )
  }
  assert.ok(!campus.site('proxied').log().includes(proxyPassword))
})
