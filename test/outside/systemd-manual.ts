// Tests the DEB, its units and the steps of docs/admin/ under a real systemd, in a virtual machine.
// Each test continues with the site that the previous one has left.
// time limit: 7200 s

import { verdictFile } from '../campus/overflow/overflow-site.ts'
import { assert, eventually, suite } from '../harness.ts'
import { addProxyNodes } from '../manual/overflow.ts'
import { buildReleases, download } from '../manual/packages.ts'
import { openTerminal, type Terminal } from '../manual/terminal.ts'
import { bootVirtualMachine } from '../manual/virtual-machine.ts'
import {
  followTheRest,
  loseAndRestore,
  setUp,
  upgradeAndProbe,
  type Member,
} from '../manual/walk.ts'
import { slurmMissing } from '../real/slurm-cluster.ts'

const manual = suite('docs/admin/ procedures under systemd')
let site: Terminal
let member: Member

manual.before(async (ctx) => {
  if (slurmMissing().length > 0) ctx.skip(`needs ${slurmMissing().join(', ')}`)
  const { shell, shared } = bootVirtualMachine(ctx)
  await buildReleases(ctx, shared, ['archive'])
  site = openTerminal('b', shell)
  await site.quietly(
    'root',
    `set -e
    ${download(1)}
    mkdir /opt/other && tar -xzf gridnode-*.tar.gz -C /opt/other --strip-components=1
    useradd --create-home other
    cd /admin/checkout && /opt/other/node_modules/.bin/node test/manual/start-slurm.ts`,
  )
  // The other site is on the same machine, under an account of its own.
  const other = 'PATH=/opt/other/cli:$PATH; export GRIDNODE_DIR=~/site; '
  await site.quietly(
    'other',
    `${other} gridnode init --found physics --cores 1 ` +
      '--listen /ip4/127.0.0.1/tcp/7701 --set market.window=15s a.example && gridnode start --wait',
  )
  member = {
    invite: async () => (await site.quietly('other', `${other} gridnode admin invite`)).trim(),
    asUser: (command) => site.run('other', other + command),
  }
})

manual('the initial setup procedure produces a site that runs jobs under job accounts', () =>
  setUp(site, member),
)
manual('a backup restores a lost site, and its balance', () => loseAndRestore(site, member))
manual('a job survives an upgrade, and other users cannot access its files or script', () =>
  upgradeAndProbe(site, member),
)
manual("the manual's remaining commands and config examples work", () => followTheRest(site))

const install = 'apt-get install -y --reinstall ./gridnode_*.deb 2>&1'

async function unitProperty(name: string, unit = 'gridnode'): Promise<string> {
  return (await site.quietly('root', `systemctl show --value -p ${name} ${unit}`)).trim()
}

manual(
  'a forwarded job survives an upgrade, and overflow keeps the package installed',
  async (ctx) => {
    const unit = 'gridnode-overflow'
    const poll = (command: string) => site.quietly('ada', `sleep 2; ${command}`)
    const health = () => poll('gridnode health --timeout 120 || true')
    await addProxyNodes(site, await site.run('root', 'gridnode overflow setup --nodes 1'))
    ctx.after(async () => {
      await eventually(() => site.run('root', 'scancel -u ada; gridnode overflow remove'))
      assert.equal(await unitProperty('LoadState', unit), 'not-found')
    })
    await site.run('root', `systemctl is-enabled ${unit}`)
    const script = 'id -un; sleep 1777; echo 42 >answer'
    const sbatch = `sbatch --parsable -p grid -t 30 --mem 64M -o log --wrap '${script}'`
    const job = (await site.run('ada', `mkdir work && cd work && ${sbatch}`)).trim()
    // [PROXY-12] This job starts the self-test, and waits for it.
    const ended = `grep -E '"state":"(passed|failed)"' ${verdictFile}`
    assert.match(await eventually(() => poll(ended), { timeoutSeconds: 1_150 }), '"state":"passed"')
    const reaches = (pattern: RegExp) =>
      eventually(async () => {
        assert.match(await poll(`scontrol -o show job ${job}; cat work/log`), pattern)
        return true
      })
    await reaches(/running at a\.example[^]*^ada$/m)
    // [FORWARD-4] A slow auction may have requeued the job before its run.
    const restarts = Number(await poll(`squeue -h -j ${job} -O RestartCnt`))
    assert.notMatch(await health(), /overflow_(service|settings|self_test)/)

    const pid = await unitProperty('MainPID', unit)
    await site.run('root', install)
    assert.ok(![pid, '0'].includes(await unitProperty('MainPID', unit)), 'a new service runs')
    assert.match((await site.attempt('root', 'dpkg -r gridnode')).err, 'gridnode overflow remove')
    await site.run('other', "kill $(pgrep -u other -fx 'sleep 1777')")
    await reaches(new RegExp(`JobState=COMPLETED .* Restarts=${restarts} `))
    assert.equal(await site.run('ada', 'cat work/answer; grep -cx ada work/log'), '42\n1\n')

    await site.run('root', `systemctl stop ${unit}`)
    assert.match(
      await health(),
      /^warning overflow_service\n +the overflow service is not running[^]*systemctl start/m,
    )
  },
  { timeoutSeconds: 2_400 },
)

manual('the package leaves the daemon alone if policy-rc.d forbids a restart', async () => {
  const [pid, policy] = [await unitProperty('MainPID'), '/usr/sbin/policy-rc.d']
  await site.quietly('root', `printf '#!/bin/sh\\nexit 101' >${policy} && chmod +x ${policy}`)
  assert.match(await site.run('root', `${install}; rm ${policy}`), 'policy-rc.d forbids')
  assert.equal(await unitProperty('MainPID'), pid)
})

manual('an upgrade fails if the service cannot start, here without its job directory', async () => {
  await site.run('root', 'mv /shared /unmounted')
  const { code, out } = await site.attempt('root', install)
  await site.run('root', 'mv /unmounted /shared && dpkg --configure -a')
  await site.run('root', 'systemctl reset-failed gridnode && systemctl start gridnode')
  assert.equal(code, 100)
  assert.match(out, 'the daemon did not start again')
})

manual(
  'remove and purge keep keys and ledgers, and a reinstallation resumes the site',
  async () => {
    const checksums = (paths: string): Promise<string> =>
      site.quietly('root', `find ${paths} -type f -exec sha256sum {} + | sort`)
    const balance = async (): Promise<number> =>
      Number(await site.quietly('root', 'gridnode billing ledger --json | jq -r .pairs[0].balance'))
    const [keys, owed] = [await checksums('/srv/gridnode/keys /etc/gridnode'), await balance()]
    // Both sites have paid each other, so the sign depends on the jobs' durations.
    assert.ok(Math.abs(owed) > 0, `the balance is ${owed}`)
    await site.run('root', 'apt-get remove -y gridnode && test ! -e /opt/gridnode')
    assert.equal(
      [await unitProperty('ActiveState'), await unitProperty('LoadState')],
      ['inactive', 'not-found'],
    )
    const data = await checksums('/srv/gridnode /backup')
    await site.run('root', 'apt-get purge -y gridnode && id gridnode')
    assert.equal(await checksums('/srv/gridnode /backup'), data)
    assert.equal(await checksums('/srv/gridnode/keys /etc/gridnode'), keys)
    await site.run('root', `${install} && systemctl enable --now gridnode`)
    assert.match(await unitProperty('DropInPaths'), /batch\.conf.*setuid\.conf/)
    assert.equal(await balance(), owed)
  },
)

manual('the package adopts a running installation from the archive', async () => {
  await site.quietly(
    'root',
    `set -e
    dpkg --purge gridnode
    cp -a /opt/other /opt/gridnode && touch /opt/gridnode/cli/stale
    ln -s /opt/gridnode/cli/gridnode /usr/local/bin/
    cp /opt/gridnode/docs/deploy/systemd/gridnode.service /etc/systemd/system/
    systemctl enable --now gridnode`,
  )
  const pid = await unitProperty('MainPID')
  assert.match(await site.run('root', install), 'moved the previous installation')
  assert.ok(![pid, '0'].includes(await unitProperty('MainPID')), 'a new daemon runs')
  assert.match(await unitProperty('FragmentPath'), '/lib/systemd/system/gridnode.service')
  await site.run('root', 'test -e /etc/systemd/system/multi-user.target.wants/gridnode.service')
  await site.run('root', 'test ! -e /opt/gridnode/cli/stale')
  assert.match(await site.run('ada', '/usr/local/bin/gridnode version'), 'b.example')
})
