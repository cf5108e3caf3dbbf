// Resolves the words `home`, `remote` and `anywhere` in `--sites`, which are also valid site names.

import { withNamedSite, type OptionLayers } from '../../protocol/scripts/option-layers.ts'
import type { Context } from '../base/command.ts'
import { hasCode } from '../base/failure.ts'

export async function withSiteNames(context: Context, layers: OptionLayers): Promise<OptionLayers> {
  if (!layers.merged.isPlaceFromSites) return layers
  const names = await siteNames(context)
  return withNamedSite(layers, (name) => names.includes(name))
}

/** Returns none if the daemon is not running, which a dry run does not need. */
export async function siteNames({ client }: Context): Promise<readonly string[]> {
  try {
    return (await client().call('GET /v1/offers', { query: {} })).map(({ site }) => site)
  } catch (error) {
    if (hasCode(error, 'unreachable')) return []
    throw error
  }
}
