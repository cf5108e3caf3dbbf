// The detection and setup check of a Kubernetes site, against a script in place of kubectl.
// test/outside/kubernetes-manual.ts runs both against a real cluster.

import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { whyMisplaced } from '../../../node/config/cluster.ts'
import { configFileName, parseConfig } from '../../../node/config/config.ts'
import { configText } from '../../../node/config/text.ts'
import { setupFaults } from '../../../node/scheduler/kubernetes/checks/setup-check.ts'
import { detectCluster } from '../../../node/site/detect-cluster.ts'
import { assert, suite, type Context } from '../../harness.ts'

const t = suite('the setup of a Kubernetes site')
const hasContext = `*'config view'*) printf 'lab\\njobs' ;;`

/** Returns a directory with a kubectl that logs its arguments and matches them against `cases`. */
function kubectlWith(ctx: Context, cases: string): string {
  const directory = ctx.tmp()
  const script = `#!/bin/sh\necho "$1 $2" >>"$0.log"\ncase $* in ${cases} esac\n`
  writeFileSync(join(directory, 'kubectl'), script, { mode: 0o755 })
  return directory
}

const detect = (PATH: string, isRequested = false) =>
  detectCluster({ environment: { PATH }, given: {}, isRequested })

t(
  'if kubectl has no context, detection contacts no server and prints nothing about Kubernetes',
  async (ctx) => {
    const bin = kubectlWith(ctx, '*) exit 1 ;;')
    assert.equal(await detect(bin), { isSelected: false, set: {}, notes: [] })
    assert.match(readFileSync(join(bin, 'kubectl.log'), 'utf8'), /^config view\n$/)
  },
)

t(
  'a cluster without a PersistentVolumeClaim named gridnode is selected only with --scheduler kubernetes',
  async (ctx) => {
    const bin = kubectlWith(ctx, hasContext)
    const { isSelected, notes } = await detect(bin)
    assert.equal(isSelected, false)
    assert.match(
      notes.join(),
      /has no volume claim gridnode; select it with --scheduler kubernetes/,
    )
    assert.equal((await detect(bin, true)).isSelected, true)
  },
)

t(
  "detection writes the cluster's context, namespace and most common architecture to the config",
  async (ctx) => {
    const cases = `${hasContext} *claims*) echo Bound ;; *nodes*) echo amd64 arm64 arm64 ;;`
    const { set } = await detect(kubectlWith(ctx, cases))
    const { scheduler, attributes } = configWith(set)
    assert.ok(scheduler.kind === 'kubernetes')
    const { context, namespace, nodeSelector } = scheduler.driver
    assert.equal(
      [context, namespace, nodeSelector, attributes.get('arch')],
      ['lab', 'jobs', { 'kubernetes.io/arch': 'arm64' }, 'aarch64'],
    )
  },
)

t('a denied permission is distinguished from a cluster that does not respond', async (ctx) => {
  const faults = async (cases: string): Promise<string[]> => {
    const settings = { binDirectory: kubectlWith(ctx, cases), volume: 'v', volumePath: '/v' }
    return (await setupFaults(settings, new AbortController().signal)).map(({ text }) => text)
  }
  assert.equal(await faults('*exec*) echo no; exit 1 ;;'), [
    'the daemon lacks these permissions in its namespace: create pods/exec',
    'the site has no default image, so jobs without --image cannot run',
  ])
  const [silent] = await faults('*) echo connection refused >&2; exit 1 ;;')
  assert.equal(silent, 'cannot query the Kubernetes cluster: connection refused')
})

t("job directories must be on the pods' shared volume, and the site's keys must not be", () => {
  const why = (jobs: string, directory: string): string | undefined =>
    whyMisplaced(configWith({ 'scheduler.volume_path': '"/v"', 'staging.jobs': jobs }), directory)
  assert.equal(why('"/v/jobs"', '/srv/site'), undefined)
  assert.match(why('"/v/jobs"', '/v/site') ?? '', /keys/)
  assert.match(why('"/vault"', '/srv/site') ?? '', /staging.jobs must be on the volume/)
})

t('a config that rents out cores or sets a price for interruptible jobs is rejected', () => {
  assert.throws(() => configWith({ 'rentals.cores': '4' }), /Kubernetes cannot rent out cores/)
  assert.throws(
    () => configWith({ 'price.spot.job_type': '"interruptible"' }),
    /cannot run interruptible/,
  )
})

function configWith(set: Readonly<Record<string, string>>): ReturnType<typeof parseConfig> {
  const machine = { cores: 1, memoryBytes: 2 ** 30 }
  const text = configText({ site: 'k.example', listen: [], scheduler: 'kubernetes', set }, machine)
  return parseConfig(text, configFileName, machine)
}
