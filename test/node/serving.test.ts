// The routing of requests from other sites to the handlers that services have registered.

import {
  isJobRequest,
  jobRequestPrefix,
  openServing,
  type ServingParts,
} from '../../node/serving.ts'
import type { SiteName } from '../../protocol/base/ids.ts'
import { assert, suite } from '../harness.ts'

const t = suite('routing of requests from peers')
const peer = 'bonn' as SiteName
const parts = { loop: { tables: new Map() } } as ServingParts

t('a request is passed to the most recently registered handler that matches it', async () => {
  const serving = openServing(parts)
  serving.register({ matches: isJobRequest, handle: async () => '' })
  assert.equal(await serving.request(peer, `${jobRequestPrefix}{}`), '')
  serving.register({ matches: isJobRequest, handle: async (from, text) => `${from} ${text}` })
  serving.register({ matches: () => false, handle: async () => 'wrong handler' })
  assert.equal(await serving.request(peer, `${jobRequestPrefix}{}`), `bonn ${jobRequestPrefix}{}`)
})

t("a request that matches no handler is parsed as a request for a task's live output", async () => {
  const serving = openServing(parts)
  serving.register({ matches: isJobRequest, handle: async () => '' })
  const kindOf = async (text: string): Promise<string> =>
    JSON.parse(await serving.request(peer, text)).kind
  assert.equal(await kindOf('gridnode/future\n{}'), 'refused')
  const peek = `{"offset":0,"stream":"stdout","task":0,"tranche":"${'a'.repeat(16)}"}`
  assert.equal(await kindOf(peek), 'over')
})
