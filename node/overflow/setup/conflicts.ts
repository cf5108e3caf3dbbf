// Finds the settings of a cluster that rule out overflow, or that limit it.

import { expandHostlist } from '../../../protocol/base/hostlist.ts'
import { proxyPartitionOf, type OverflowSettings } from '../settings.ts'
import {
  definedNodes,
  enforcesAllPartitions,
  hasGpuType,
  namesOf,
  unsharingSetting,
  type Offer,
} from './layout.ts'
import { recordsOf, settingOf, type Fields, type SlurmConf } from './slurm-conf.ts'

type Names = Pick<OverflowSettings, 'partition' | 'nodes'>

/** [PROXY-7] Returns why the proxy nodes must not run, each reason with its remedy. */
export function conflictsOf(settings: Names, conf: SlurmConf): string[] {
  const { partition, nodes } = settings
  const own = [partition, proxyPartitionOf(settings)]
  const conflicts: string[] = []
  const defined = definedNodes(settings, conf)
  for (const kind of ['partitionname', 'nodeset'] as const) {
    for (const fields of recordsOf(conf, kind)) {
      const [name = '', list = ''] = [fields.get(kind), fields.get('nodes')]
      const hasProxies = expandHostlist(list)?.some((node) => defined.has(node))
      if (own.includes(name)) {
        if (!hasProxies)
          conflicts.push(`the name ${name} is in use; choose another with --partition`)
      } else if (hasProxies || list.toUpperCase() === 'ALL') {
        conflicts.push(
          `${kind === 'nodeset' ? 'node set' : 'partition'} ${name} has Nodes=${list}, so its jobs ` +
            'would leave the site; list only its compute nodes in slurm.conf',
        )
      }
    }
  }
  // For a job without a partition, the first adds every partition, and the second any that accepts it.
  const plugin = settingOf(conf, 'jobsubmitplugins')
    .split(',')
    .find((name) => /^(job_submit\/)?(all_partitions|partition)$/.test(name))
  if (plugin) {
    conflicts.push(
      `the plugin ${plugin} selects ${partition} for jobs that name no partition, so they would leave ` +
        'the site; remove it from JobSubmitPlugins, and select the partitions in job_submit.lua',
    )
  }
  const taken = recordsOf(conf, 'nodename')
    .flatMap(namesOf)
    .find((name) => nodes.includes(name) && !defined.has(name))
  if (taken)
    conflicts.push(`node ${taken} exists and is not a proxy node; choose another --partition`)
  const inherited = [
    ...inheritedKeys(conf, 'nodename', (one) => namesOf(one).some((name) => defined.has(name))),
    ...new Set(
      own.flatMap((name) =>
        inheritedKeys(conf, 'partitionname', (one) => one.get('partitionname') === name),
      ),
    ),
  ]
  if (inherited.length > 0) {
    conflicts.push(
      `the lines of ${partition} inherit ${inherited.join(', ')}; move them above the DEFAULT lines of slurm.conf`,
    )
  }
  return conflicts
}

/** Returns the harmful settings that a line inherits. Slurm cannot reset all of them. */
function inheritedKeys(
  conf: SlurmConf,
  kind: 'nodename' | 'partitionname',
  isOwn: (fields: Fields) => boolean,
): string[] {
  const records = recordsOf(conf, kind)
  const own = records.find(isOwn)
  if (!own) return []
  return records
    .slice(0, records.indexOf(own))
    .filter((one) => one.get(kind)?.toUpperCase() === 'DEFAULT')
    .flatMap((one) => [...one.keys()])
    .filter((key) => !own.has(key) && !/^(allow|deny|state|weight|hidden|disableroot)/.test(key))
}

/** @param live the output of `scontrol show config`, which includes the defaults */
export function unsupportedOf(live: Pick<SlurmConf, 'lines'>): string[] {
  const selection = `${settingOf(live, 'selecttype')} ${settingOf(live, 'selecttypeparameters')}`
  if (/cons_tres .*CR_(CPU|CORE)/i.test(selection)) return []
  return [
    `proxies share nodes, which requires select/cons_tres with CR_CPU or CR_Core; this cluster has ${selection}`,
  ]
}

export function warningsOf(
  { partition }: Names,
  conf: SlurmConf,
  offers: readonly Offer[],
): string[] {
  const rows: (readonly [applies: boolean, warning: string])[] = [
    [offers.length === 0, 'no other site has an offer; run setup again when one has joined'],
    [
      !hasGpuType(conf) && offers.some(({ gpusTotal = 0 }) => gpusTotal > 0),
      'other sites offer GPUs; to request them, add gpu to GresTypes and run setup again',
    ],
    [
      enforcesAllPartitions(conf),
      `with EnforcePartLimits=ALL, sbatch rejects a job that lists ${partition} and has --nodelist`,
    ],
    [
      unsharingSetting(conf) !== undefined,
      `with ${unsharingSetting(conf)}, proxies cannot share cores, so their nodes are large, and the proxy of ` +
        'an exclusive job counts all CPUs of one toward its limits',
    ],
    [
      /limits|safe|all/i.test(settingOf(conf, 'accountingstorageenforce')),
      'forwarded jobs count toward the job and CPU limits of their association and QOS; ' +
        `a QOS on the line of ${proxyPartitionOf({ partition })} can give them higher ones`,
    ],
    [
      settingOf(conf, 'schedulerparameters').includes('disable_job_shrink'),
      'with disable_job_shrink, a job that returns from another site runs here without billing; ' +
        'remove it from SchedulerParameters',
    ],
    [
      /tree|block/i.test(settingOf(conf, 'topologyplugin')),
      'add the proxy nodes to topology.conf, as a switch or block of their own',
    ],
    [
      Number(settingOf(conf, 'completewait')) > 0 &&
        !settingOf(conf, 'schedulerparameters').includes('reduce_completing_frag'),
      'with CompleteWait, proxies may start too late; add reduce_completing_frag to SchedulerParameters',
    ],
    [
      settingOf(conf, 'jobrequeue') === '0',
      'with JobRequeue=0, only jobs submitted with --requeue survive the loss of their proxy, ' +
        'run again here after a missed file or an early failure, and overflow automatically',
    ],
    [
      settingOf(conf, 'suspendprogram') !== '',
      'exclude the proxy nodes from power saving if Slurm is older than 21.08 (SuspendExcParts)',
    ],
  ]
  return rows.filter(([applies]) => applies).map(([, warning]) => warning)
}
