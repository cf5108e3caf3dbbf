// The local API endpoint that lists and packs the site's software for a job.

import { limits } from '../../../protocol/base/limits.ts'
import { ok } from '../../../protocol/base/outcome.ts'
import { integer, list, oneOf, optional, record, text } from '../../../protocol/base/shape.ts'
import { pathErrorOf } from '../../../protocol/rules/jobs/manifest.ts'
import { layersMax } from '../../../protocol/rules/jobs/roots.ts'
import { callerName, viewerOf } from '../../http/caller.ts'
import { json } from '../../http/params.ts'
import { refused } from '../../http/refusal.ts'
import { uploaderOf } from '../uploads.ts'
import { endpoint } from './endpoint.ts'

const layerShape = record({
  path: text({ bytesMax: limits.pathBytes }),
  content: oneOf('installation', 'modulefiles', 'system'),
  changedEpochMs: optional(integer({ min: 0, max: Number.MAX_SAFE_INTEGER })),
})

/** [EXPORT-6] No token has access, because a host can read that of a task. */
export const siteLayersEndpoint = endpoint(
  'POST /v1/site-layers',
  { socket: 'user', browser: 'none', remote: 'user' },
  json(
    record({ layers: list(layerShape, { max: layersMax }), action: oneOf('list', 'find', 'pack') }),
    2 * layersMax * limits.pathBytes,
  ),
  async ({ siteSoftware, uploads }, body, caller) => {
    const invalid = body.layers.find(
      ({ path }) => !path.startsWith('/') || pathErrorOf(path.slice(1)),
    )
    if (invalid)
      return refused('malformed', `expected a real path, got ${JSON.stringify(invalid.path)}`)
    const viewer = viewerOf(caller)
    const states = await siteSoftware.request(viewer?.user ?? callerName(caller), body)
    await uploads.grant(
      uploaderOf(caller),
      states.flatMap(({ archive }) => archive?.chunks ?? []),
    )
    return ok(states)
  },
)
