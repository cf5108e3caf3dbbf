// Runs the driver suite on a real Kubernetes cluster.

import { startKubernetes, type KubernetesCluster } from '../real/kubernetes/cluster.ts'
import { prepare } from '../real/kubernetes/rig.ts'
import { driverSuite } from '../suites/driver.ts'

let cluster: KubernetesCluster

const t = driverSuite('driver: kubernetes', async (ctx) => prepare(ctx, cluster), { outages: true })
t.before(async (ctx) => {
  cluster = await startKubernetes(ctx)
})
t.after.each(() => cluster.clear())
