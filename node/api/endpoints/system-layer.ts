// The endpoints of `gridnode admin publish-system`.

import { ok } from '../../../protocol/base/outcome.ts'
import { list, oneOf, optional, record, text } from '../../../protocol/base/shape.ts'
import { packingJob } from '../../host/probe/packing-job.ts'
import { readPreview, systemStatus, withdrawSystem } from '../../host/system/published-system.ts'
import { json, noParams } from '../../http/params.ts'
import { refused } from '../../http/refusal.ts'
import { messageOf } from '../../system/failure.ts'
import type { Services } from '../services.ts'
import { endpoint } from './endpoint.ts'
import { access, probeFields } from './probe.ts'

export const systemLayerEndpoints = [
  endpoint(
    'POST /v1/system',
    {
      ...access,
      log: ({ action, include = [] }) => [
        'publish-system',
        ...(action === 'preview' ? ['--preview'] : []),
        ...include.flatMap((name) => ['--include', name]),
      ],
    },
    json(
      record({
        ...probeFields,
        include: optional(list(text({ bytesMax: 4_096 }), { max: 1_000 })),
        action: optional(oneOf('publish', 'preview')),
      }),
    ),
    async (site, { timeout_seconds: timeoutSeconds, account, include = [], action }) => {
      if (site.exportRules().keepsModules)
        return refused(
          'conflict',
          'first set data.licensed_modules to the software that must not leave, or to []',
        )
      try {
        const service = packingJob(site.directory, await rulesOf(site), {
          include,
          isPreview: action === 'preview',
        })
        return ok(await site.probe.start({ timeoutSeconds, account, addresses: [], service }))
      } catch (error) {
        return refused('conflict', `cannot publish the system: ${messageOf(error)}`)
      }
    },
  ),

  endpoint('GET /v1/system', access, noParams, async (site) => {
    const packing = site.probe.latest('service')
    try {
      const layer = await systemStatus(site.directory, await rulesOf(site))
      const preview = readPreview(site.directory)
      return ok({
        ...(layer && { layer }),
        ...(preview && { preview }),
        ...(packing && { packing }),
      })
    } catch (error) {
      return refused('conflict', `cannot examine the published system: ${messageOf(error)}`)
    }
  }),

  endpoint(
    'POST /v1/system/withdraw',
    { ...access, log: () => ['publish-system', '--withdraw'] },
    json(record({})),
    async ({ directory, probe }) => {
      if (probe.latest('service')?.state === 'running') probe.cancel()
      await withdrawSystem(directory)
      return ok({ detail: 'the system is withdrawn' })
    },
  ),
]

async function rulesOf(site: Pick<Services, 'siteSoftware' | 'exportRules'>) {
  const licensedPaths = await site.siteSoftware.licensedPaths()
  const { licensed } = await site.siteSoftware.policy()
  return { licensed, licensedPaths, noExport: site.exportRules().noExport }
}
