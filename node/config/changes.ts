// Compares two versions of a config key by key, and determines which changes a reload can apply.

import { parseToml } from './toml.ts'

/** Sections and individual keys that a reload applies. All others require a restart. */
const liveSections = new Set([
  'tariff',
  'price',
  'guests',
  'rentals',
  'market',
  'credit',
  'attributes',
  'platform',
  'accounts',
  'operators',
  'sign_on',
  'queues',
  'queue',
  'notify',
  'users',
  'user',
  'project',
  'billing',
  'data',
  'dataset',
])
const liveKeys = new Set([
  'network.bandwidth',
  'scheduler.draining',
  'scheduler.speed',
  'limits.jobs_open',
  'staging.keep_results',
  'staging.share_max',
  'ledger.usage_records',
  'limits.default_budget',
  'site.time_zone',
  'site.fair_share',
])

/** Returns whether a reload applies a new value of `section.key`. */
export function isReloadable(path: string): boolean {
  return liveSections.has(path.split('.', 1)[0]!) || liveKeys.has(path)
}

export interface ConfigChanges {
  /** Key paths, such as `market.window`. */
  readonly live: readonly string[]
  readonly restart: readonly string[]
}

/** Lists the changed keys. Both configs must be valid. */
export function configChanges(before: string, after: string): ConfigChanges {
  const [old, now] = [valuesOf(before), valuesOf(after)]
  const keys = [...new Set([...old.keys(), ...now.keys()])].toSorted()
  const changed = keys.filter((key) => old.get(key) !== now.get(key))
  return {
    live: changed.filter(isReloadable),
    restart: changed.filter((key) => !isReloadable(key)),
  }
}

function valuesOf(text: string): Map<string, string> {
  const values = new Map<string, string>()
  for (const [section, table] of Object.entries(parseToml(text).tree)) {
    for (const [key, value] of Object.entries(table as object)) {
      values.set(
        `${section}.${key}`,
        JSON.stringify(value, (_, one: unknown) => (typeof one === 'bigint' ? String(one) : one)),
      )
    }
  }
  return values
}
