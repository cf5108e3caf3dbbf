// Selects the state machine's settings from the config, and derives those that depend on several
// sections or on this machine.

import { cpus, machine, platform, release } from 'node:os'
import type { Self } from '../../protocol/machine/model/tables.ts'
import { traitsOf } from '../../protocol/rules/jobs/platform/scheduler-traits.ts'
import { resultBytesMax } from '../staging/space/default-limits.ts'
import type { Config } from './config.ts'
import { dataRulesOf } from './data.ts'
import { unisolatedUse } from './isolation.ts'

/** The settings that the administrator configures and can reload while the daemon runs. */
export type Settings = Omit<
  Self,
  'site' | 'federation' | 'signer' | 'witness' | 'scheduler' | 'routes' | 'version'
>

export function settingsOf(config: Config): Settings {
  return {
    tariff: config.tariff,
    prices: config.prices,
    guests: config.guests,
    rentals: config.rentals,
    market: config.market,
    offers: config.offers,
    credit: config.credit,
    billing: config.billing,
    draining: config.draining,
    queues: config.queues,
    people: config.people,
    data: dataRulesOf(config.data),
    jobsOpenMax: config.limits.jobsOpenMax,
    defaultBudgetMax: config.limits.defaultBudgetMax,
    usageRecords: config.ledger.usageRecords,
    notifiesOwners:
      config.notify.run !== '' ||
      (config.notify.mail !== '' && config.notify.mailDomains.length > 0),
    attributes: [...new Map([...ownMachine(config), ...config.attributes])].map(
      ([name, value]) => ({
        name,
        value,
      }),
    ),
    keepResultsSeconds: config.staging.keepResultsSeconds,
    resultsMibMax: Math.floor(resultBytesMax(config.staging) / 2 ** 20),
    accounts: { ...config.accounts, unisolated: unisolatedUse(config) },
  }
}

/**
 * Returns the attributes of the daemon and its machine. The config can override them with the
 * cluster's values. The kernel and CPU of this machine say nothing about those of a pod.
 */
function ownMachine({ scheduler }: Config): (readonly [string, string])[] {
  const hasPods = traitsOf(scheduler.kind).sandbox === 'pod'
  const model = hasPods ? '' : (cpus()[0]?.model.trim() ?? '')
  return [
    ['os', platform()],
    ['arch', machine()],
    ...(hasPods ? [] : [['kernel', release()] as const]),
    ...(model === '' ? [] : [['cpu_model', model.slice(0, 128)] as const]),
  ]
}
