// Connects the Kubernetes driver to a test cluster, for the driver suite and the drills. The driver
// has only the credentials of the service account in docs/deploy/kubernetes.

import { mkdtempSync, symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import {
  kubernetesDriver,
  type KubernetesConfig,
} from '../../../node/scheduler/kubernetes/driver.ts'
import type { Context } from '../../harness.ts'
import type { DriverRig } from '../../suites/driver-rig.ts'
import { openBench, readOutput, type Bench } from '../batch-rig.ts'
import { claim, kubernetesBin, namespace, type KubernetesCluster } from './cluster.ts'
import { images } from './images.ts'

export interface KubernetesRig extends DriverRig {
  readonly cluster: KubernetesCluster
  /** Counts and replaces two uses of kubectl, as the programs `submit` and `query`. */
  readonly bench: Bench
  readonly config: KubernetesConfig
}

export function prepare(
  ctx: Context,
  cluster: KubernetesCluster,
  changes: Partial<KubernetesConfig> = {},
): KubernetesRig {
  const bench = openKubectlBench(ctx, cluster)
  const config: KubernetesConfig = {
    stateDirectory: join(bench.root, 'state'),
    binDirectory: bench.binDirectory,
    environment: { KUBECONFIG: cluster.kubeconfig },
    context: 'gridnode',
    namespace,
    image: images.debian,
    volume: claim,
    volumePath: cluster.volumeDirectory,
    graceSeconds: 300,
    ...changes,
  }
  return {
    cluster,
    bench,
    config,
    coresTotal: cluster.coresTotal,
    coresTooMany: 64,
    holdsOnlyWhole: true,
    async open() {
      const driver = kubernetesDriver(config)
      await driver.start()
      return driver
    },
    taskDirectory: () => bench.taskDirectory(),
    output: readOutput,
    queriesAsked: () => bench.asked('query'),
    outage: { begin: () => cluster.kill('apiServer'), end: () => cluster.start('apiServer') },
  }
}

function openKubectlBench(ctx: Context, cluster: KubernetesCluster): Bench {
  const [links, kubectl] = [ctx.tmp(), join(kubernetesBin, 'kubectl')]
  const programs = ['submit', 'query']
  for (const program of programs) symlinkSync(kubectl, join(links, program))
  const bench = openBench(mkdtempSync(join(cluster.volumeDirectory, 'test-')), links, programs)
  const dispatcher = `#!/bin/sh
export KUBECACHEDIR='${cluster.directory}/cache'
case " $* " in
  *' exec '*) ;;
  *' create '*) exec '${bench.binDirectory}/submit' "$@" ;;
  *' get jobs'*) exec '${bench.binDirectory}/query' "$@" ;;
esac
exec '${kubectl}' "$@"
`
  writeFileSync(join(bench.binDirectory, 'kubectl'), dispatcher, { mode: 0o755 })
  return bench
}
