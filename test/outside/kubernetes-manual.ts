// Runs the section "Kubernetes" of docs/admin/schedulers.md verbatim, on a machine next to a real cluster.
// The daemon does not run as root. The test then breaks the setup, and checks what health reports.

import { execFileSync } from 'node:child_process'
import { join } from 'node:path'
import type { HealthResponse } from '../../protocol/api/health.ts'
import { bootMachine } from '../campus/machine.ts'
import { openFederation } from '../e2e/federation.ts'
import { assert, eventually, suite } from '../harness.ts'
import { buildPackages, preparePackageHost } from '../manual/packages.ts'
import { kubernetesHeading, openTerminal, type Terminal } from '../manual/terminal.ts'
import { freePort } from '../real/free-ports.ts'
import {
  kubernetesBin,
  startKubernetes,
  type KubernetesCluster,
} from '../real/kubernetes/cluster.ts'
import { images } from '../real/kubernetes/images.ts'

const t = suite('Kubernetes section of docs/admin/')
const configPath = '/srv/gridnode/gridnode.toml'
let cluster: KubernetesCluster
let site: Terminal

t.before(async (ctx) => {
  cluster = await startKubernetes(ctx)
  // The cluster reaches no registry, so the default image of init is already on its node.
  const tag = ['images', 'tag', images.debian, 'docker.io/library/debian:13']
  execFileSync(join(cluster.directory, 'enter'), ['ctr', '--namespace=k8s.io', ...tag], {
    env: { PATH: `${kubernetesBin}/../debian/usr/bin:/usr/bin:/bin` },
  })
  const { deb } = await buildPackages(ctx, ['deb'])
  const machine = await bootMachine(ctx, {
    hostname: 'head',
    accounts: [],
    network: [],
    mounts: { '/opt/kubernetes': kubernetesBin },
    shared: { '/shared/gridnode': cluster.volumeDirectory },
  })
  const root = machine.account('root')
  await preparePackageHost(root, [deb])
  root.write('.kube/config', await cluster.kubectl(['config', 'view', '--flatten', '--raw']))
  site = openTerminal('head', (script) => root.attempt(script))
  await site.quietly('root', 'ln -s /opt/kubernetes/kubectl /usr/local/bin/')
  await site.follow('Install')
  const printed = await site.follow(kubernetesHeading)
  assert.match(printed, /Kubernetes \(context gridnode, namespace gridnode-jobs\) is responding/)
  assert.notMatch(printed, /Not ready/)

  // The machine shares the test's network, where the site must not listen on all addresses.
  await setKey('listen', `["/ip4/127.0.0.1/tcp/${await freePort()}"]`)
  const [member] = (await openFederation(ctx, { sites: [{ name: 'a.example', cores: 1 }] })).sites
  const { token } = await member!.client.post<{ token: string }>('/v1/invites', {
    valid_seconds: 600,
  })
  await site.quietly('gridnode', `echo ${token} >token`)
  await site.run('gridnode', 'gridnode join - <token')
  await site.follow('Start the service')
})

async function setKey(key: string, value: string): Promise<void> {
  const section = { listen: 'network', jobs: 'staging' }[key] ?? 'scheduler'
  const edit = `sed -i '/^${key} = /d; /^\\[${section}]/a ${key} = ${value}' ${configPath}`
  await site.quietly('gridnode', edit)
}

/** Waits for a check that began after the last reload or restart, and returns its findings. */
function clusterFindings(): Promise<string[]> {
  return eventually(async () => {
    const { out } = await site.attempt('gridnode', 'gridnode health --json')
    const texts = (JSON.parse(out) as HealthResponse).findings
      .filter(({ check }) => ['kubernetes', 'test_pod', 'isolation'].includes(check))
      .map(({ text }) => text)
    return texts.some((text) => text.includes('not finished')) ? undefined : texts
  })
}

/** Restarts the daemon with a changed key, and returns the findings. */
async function findingsWith(key: string, value: string | undefined): Promise<string> {
  await site.quietly('gridnode', `cp ${configPath} saved.toml`)
  if (value === undefined) await site.quietly('gridnode', `sed -i '/^${key} = /d' ${configPath}`)
  else await setKey(key, value)
  await site.run('root', 'systemctl restart gridnode')
  const findings = await clusterFindings()
  await site.quietly('gridnode', `cp saved.toml ${configPath}`)
  return findings.join('\n')
}

t(
  "the documented setup passes the health check, and runs a job in a pod that cannot see the site's keys",
  async () => {
    assert.equal(await clusterFindings(), [])
    const script = 'id -u; ls /srv/gridnode /shared/gridnode 2>&1 | grep -c "No such file"'
    const submit = `gridnode submit --quiet --sites b.example -- sh -c '${script}'`
    const output = await site.run('gridnode', `gridnode logs --follow "$(${submit})"`)
    assert.equal(output, `${await site.quietly('gridnode', 'id -u')}2\n`)
  },
)

t(
  'the health check reports a missing PersistentVolumeClaim, default image or permission',
  async () => {
    assert.match(await findingsWith('volume', '"other"'), /^the volume claim other does not exist$/)
    assert.match(await findingsWith('image', undefined), /^the site has no default image/)
    assert.match(
      await findingsWith('namespace', '"default"'),
      /lacks these permissions.*create jobs/,
    )
  },
)

t(
  'the health check reports a job directory that pods cannot see, and an unusable image',
  async () => {
    await site.quietly('gridnode', 'mkdir local')
    assert.match(
      await findingsWith('jobs', '"/var/lib/gridnode/local"'),
      /wrote nothing to .*local/,
    )
    assert.match(await findingsWith('image', '"images.example/absent:1"'), /absent:1/)
    assert.match(await findingsWith('image', `"${images.busybox}"`), /has no \/bin\/bash/)
  },
)

t('the daemon refuses to start if its keys are on the volume that the pods mount', async () => {
  await setKey('volume_path', '"/srv"')
  const { code, err } = await site.attempt('root', 'systemctl restart gridnode')
  assert.equal(code, 1)
  assert.match(err, /contains this site's keys, so it must not be on the volume/)
})
