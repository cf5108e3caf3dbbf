// Adds the checks of the proxy machine to `gridnode health`: the hook, the service, the self-test, and
// whether the proxy nodes cover the offers. The daemon may run on another machine, and checks only
// Slurm's side.

import { realpathSync } from 'node:fs'
import { serviceFindings } from '../../../node/overflow/service/status.ts'
import { readSettings, type OverflowSettings } from '../../../node/overflow/settings.ts'
import { checkInstallation } from '../../../node/overflow/setup/check.ts'
import {
  definedNodes,
  featuresOf,
  planLayout,
  proxyNodeOf,
  unsharingSetting,
  type Offer,
} from '../../../node/overflow/setup/layout.ts'
import {
  letsJobsLeave,
  readVerdict,
  verdictText,
} from '../../../node/overflow/setup/self-test/verdict.ts'
import { readSlurmConf, type SlurmConf } from '../../../node/overflow/setup/slurm-conf.ts'
import type { Finding } from '../../../protocol/api/health.ts'
import type { Context } from '../../base/command.ts'
import { messageOf } from '../../base/failure.ts'
import { isLocked } from '../../base/lock-file.ts'
import { attempt } from '../../submit/local-paths.ts'

export type ProxyFinding = Omit<Finding, 'check'> & {
  readonly check: 'overflow_service' | 'overflow_self_test' | 'overflow_offers' | 'overflow_size'
}

type Problem = Readonly<Record<'problem' | 'fix', string>>

/** Returns nothing unless this machine forwards the jobs of the selected site. */
export async function proxyMachineFindings(
  context: Context,
  signal: AbortSignal,
): Promise<ProxyFinding[]> {
  const problems: Problem[] = []
  const further: ProxyFinding[] = []
  try {
    const settings = readSettings()
    if (!settings || !isSelected(context, settings)) return []
    problems.push(...(await checkInstallation(isLocked, signal)))
    if (problems.length === 0) problems.push(...serviceFindings())
    further.push(...selfTestFindings())
    const offers = await context.client().call('GET /v1/offers', { query: {}, signal })
    const others = offers.filter(({ own }) => !own)
    const conf = readSlurmConf(settings.slurmConf)
    further.push(...uncoveredOffers(settings, conf, others), ...sharingFindings(settings, conf))
  } catch (error) {
    problems.push({
      problem: `cannot check overflow: ${messageOf(error)}`,
      fix: 'correct this error, and check again',
    })
  }
  if (problems.length === 0) return further
  const joined = (key: keyof Problem): string =>
    [...new Set(problems.map((one) => one[key]))].join('; ')
  const [text, todo] = [joined('problem'), joined('fix')]
  return [
    { check: 'overflow_service', severity: 'warning', count: problems.length, text, todo },
    ...further,
  ]
}

function selfTestFindings(): ProxyFinding[] {
  const verdict = readVerdict()
  if (letsJobsLeave(verdict)) return []
  const hasFailed = verdict.state === 'failed'
  return [
    {
      check: 'overflow_self_test',
      severity: hasFailed ? 'warning' : 'info',
      count: 1,
      text: verdictText(verdict),
      todo: hasFailed
        ? "correct this, and run 'gridnode overflow setup' as root; its --test options select another user, account or directory"
        : "wait, or select its user with 'gridnode overflow setup --test-user NAME' as root",
    },
  ]
}

/** Other sites decide their offers, so this is no warning. */
export function uncoveredOffers(
  previous: Pick<OverflowSettings, 'nodes' | 'partition'>,
  conf: SlurmConf,
  offers: readonly Offer[],
): ProxyFinding[] {
  const [defined] = definedNodes(previous, conf).values()
  const present = proxyNodeOf(previous, conf)
  if (!defined || !present) return []
  const cluster = { conf, nodes: [], release: 0 }
  const { node, gpuModels, features } = planLayout(cluster, offers, { previous })
  const { nodeCount } = planLayout(cluster, offers, {})
  const hasFewerNodes =
    nodeCount > previous.nodes.length && offers.some((one) => one.coresTotal > one.coresPerTaskMax)
  const lacking = [
    ...(hasFewerNodes ? [`${nodeCount} nodes`] : []),
    ...(node.cpus > present.cpus ? [`more than ${present.cpus} cores per proxy node`] : []),
    ...(node.memoryMib > present.memoryMib
      ? [`more than ${present.memoryMib} MiB per proxy node`]
      : []),
    ...(present.gpus > 0 && node.gpus > present.gpus ? [`more than ${present.gpus} GPUs`] : []),
    ...gpuModels
      .filter((model) => !defined.get('gres')?.includes(`gpu:${model}:`))
      .map((model) => `GPU model ${model}`),
    ...features
      .filter((name) => !featuresOf(defined).includes(name))
      .map((name) => `feature ${name}`),
  ]
  if (lacking.length === 0) return []
  const command = `gridnode overflow setup${hasFewerNodes ? ` --nodes ${nodeCount}` : ''}`
  return [
    {
      check: 'overflow_offers',
      severity: 'info',
      count: lacking.length,
      text: `other sites offer what the proxy nodes lack: ${lacking.slice(0, 8).join(', ')}`,
      todo: `run '${command}' as root, and update slurm.conf`,
    },
  ]
}

/** [PROXY-1] A setting that forbids sharing may have been added or removed since the setup. */
export function sharingFindings(
  settings: Pick<OverflowSettings, 'nodes' | 'partition'>,
  conf: SlurmConf,
): ProxyFinding[] {
  const node = proxyNodeOf(settings, conf)
  const setting = unsharingSetting(conf)
  if (!node || node.isShared === (setting === undefined)) return []
  const count = settings.nodes.length
  if (node.isShared) {
    const text = `with ${setting}, proxies must not share cores: Slurm suspends them, or their jobs wait for idle nodes after a return`
    const todo = "run 'gridnode overflow setup' as root, and update slurm.conf"
    return [{ check: 'overflow_size', severity: 'warning', count, text, todo }]
  }
  return [
    {
      check: 'overflow_size',
      severity: 'info',
      count,
      text: `the proxy nodes add ${count * node.cpus} CPUs to job size priorities and to sreport; they can be as small as the nodes of other sites`,
      todo: "run 'gridnode overflow setup' as root to see the gain, and add --resize to get the new lines",
    },
  ]
}

function isSelected(context: Context, { directory }: OverflowSettings): boolean {
  const real = (path: string): string => attempt(() => realpathSync(path)) ?? path
  return real(context.directory) === real(directory)
}
