// Builds a config of the embedded executor in which every key with a default is set to it.

import type { Machine } from '../../../node/config/fields.ts'
import { configKeys } from '../../../node/config/reference.ts'
import { configText } from '../../../node/config/text.ts'

export function configWithEveryKey(machine: Machine): string {
  const set = Object.fromEntries(
    configKeys(machine).flatMap(({ section, name, byDefault, table, kinds = ['embedded'] }) =>
      byDefault === undefined || table || section.endsWith('.NAME') || !kinds.includes('embedded')
        ? []
        : [[`${section}.${name}`, byDefault]],
    ),
  )
  const listen = ['/ip4/127.0.0.1/tcp/7700']
  const text = configText({ site: 'site-a.example', listen, scheduler: 'embedded', set }, machine)
  // These keys have no default, and init sets them.
  return text.replaceAll(/^(shared = false|in_place = true)\n/gm, '')
}
