// Requests the listings and archives of the site's software from its daemon [EXPORT-1]. The daemon
// responds within two seconds with what it has, and continues the work.

import type { SharePolicy } from '../../../../protocol/api/quotes.ts'
import type {
  RefusedLayer,
  SiteArchive,
  SiteLayer,
  SiteLayerRequest,
  SiteLayersBody,
} from '../../../../protocol/api/site-software.ts'
import { formatBytes } from '../../../../protocol/base/units.ts'
import { layersMax } from '../../../../protocol/rules/jobs/roots.ts'
import type { Context } from '../../../base/command.ts'
import { failure, staying } from '../../../base/failure.ts'
import { liveLine, type LiveLine } from '../../../base/progress.ts'
import { unlistedLayer, type ListedLayer } from '../../share/list-layer.ts'

const labels = { installation: 'site software', modulefiles: 'modulefiles', system: 'system' }

/** @throws CommandFailure `software_pending` unless it `waits` */
export async function describeSiteLayers(
  context: Context,
  requests: readonly SiteLayerRequest[],
  { waits }: { waits: boolean },
): Promise<(SiteLayer | RefusedLayer)[]> {
  const nowEpochMs = context.terminal.nowEpochMs()
  const all = requests.map(({ path, content, changedEpochMs = 0 }) => ({
    path,
    content,
    changedEpochMs: Math.ceil(Math.max(0, Math.min(changedEpochMs, nowEpochMs))),
  }))
  const found = new Map<SiteLayerRequest, SiteLayer | RefusedLayer>()
  const line = liveLine(context.terminal)
  while (found.size < all.length) {
    const layers = all.filter((one) => !found.has(one)).slice(0, layersMax)
    const states = await call(context, { layers, action: 'list' })
    for (const [at, { layer }] of states.entries()) if (layer) found.set(layers[at]!, layer)
    const pending = layers.find((one) => !found.has(one))
    if (pending && !waits) throw failure('software_pending', `the site is listing ${pending.path}`)
    if (pending) line.show(`listing ${pending.path}`)
  }
  line.clear()
  return all.map((one) => found.get(one)!)
}

/**
 * [EXPORT-4] Returns the policy once the daemon has located the licensed modules.
 *
 * @throws CommandFailure `software_pending` unless it `waits`
 */
export async function settledPolicy(
  { terminal }: Context,
  first: SharePolicy,
  { waits, again }: { readonly waits: boolean; readonly again: () => Promise<SharePolicy> },
): Promise<SharePolicy> {
  const [line, text] = [liveLine(terminal), 'the site is locating its licensed modules']
  let policy = first
  while (policy.software?.isPending) {
    if (!waits) throw failure('software_pending', text)
    line.show(text)
    policy = await again().finally(() => line.clear())
  }
  return policy
}

export function listedLayerOf(site: SiteLayer): ListedLayer {
  const { path, kind, key, sizeBytes, diskBytes } = site
  return {
    ...unlistedLayer,
    path,
    kind,
    key,
    sizeBytes,
    diskBytes,
    label: labels[site.content],
    isSoftware: true,
    site,
  }
}

/**
 * Returns the archives of the site layers among `listed`, by path.
 *
 * @param line absent for a dry run, which gets only the existing archives
 * @throws CommandFailure `bad_inputs`
 */
export async function siteArchives(
  context: Context,
  listed: readonly ListedLayer[],
  line?: Pick<LiveLine, 'show' | 'clear'>,
): Promise<ReadonlyMap<string, SiteArchive & Pick<SiteLayer, 'diskBytes'>>> {
  const layers = listed.flatMap(({ site }) =>
    site ? { path: site.path, content: site.content } : [],
  )
  if (layers.length === 0) return new Map()
  try {
    // Each request names all layers, which keeps the finished archives in the spool.
    for (;;) {
      const states = await call(context, { layers, action: line ? 'pack' : 'find' })
      const found = states.flatMap(({ layer, archive }) => {
        if (layer && 'refusal' in layer)
          throw staying(
            { code: 'software_unpacked', subject: layer.path },
            `${layer.path} ${layer.detail}`,
            'bad_inputs',
          )
        return layer && archive
          ? [[layer.path, { ...archive, diskBytes: layer.diskBytes }] as const]
          : []
      })
      if (!line || found.length === layers.length) return new Map(found)
      const bytes = states.reduce(
        (sum, one) => sum + (one.archive?.sizeBytes ?? one.packedBytes ?? 0),
        0,
      )
      line.show(`packing the site's software, once for all users  ${formatBytes(bytes)}`)
    }
  } finally {
    line?.clear()
  }
}

function call(context: Context, body: SiteLayersBody) {
  context.signal?.throwIfAborted()
  return context.client().call('POST /v1/site-layers', { body })
}
