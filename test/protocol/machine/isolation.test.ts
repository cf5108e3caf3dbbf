// Which jobs a host refuses when their tasks would not be isolated from the daemon.

import { parseConfig } from '../../../node/config/config.ts'
import { settingsOf } from '../../../node/config/settings.ts'
import { configText } from '../../../node/config/text.ts'
import { whyUnisolated } from '../../../protocol/machine/model/isolation.ts'
import { assert, suite } from '../../harness.ts'

const t = suite('isolation of tasks')
const machine = { cores: 2, memoryBytes: 2 ** 30 }

function taken(sandbox: string, set: Record<string, string>): string[] {
  const listen = ['/ip4/127.0.0.1/tcp/7700']
  const text = configText({ site: 'a.example', listen, scheduler: 'embedded', set }, machine)
  const self = settingsOf(parseConfig(text, 'gridnode.toml', machine))
  const view = { get: () => ({ more: { attributes: [{ name: 'sandbox', value: sandbox }] } }) }
  return (['own', 'guest'] as const).filter(
    (job) => whyUnisolated({ self, view } as never, job) === undefined,
  )
}

t(
  "[ACCOUNT-1] a new site without a sandbox accepts only jobs from the daemon's own Unix account",
  () => {
    const shared = { 'api.socket_mode': '"0660"' }
    assert.equal(taken('none', {}), ['own'])
    assert.equal(taken('none', shared), [])
    assert.equal(taken('bubblewrap', shared), ['own', 'guest'])
    for (const accepted of [
      { 'accounts.shared': 'true' },
      { 'scheduler.sandbox': '"none"' },
      { 'accounts.map': '["* * * = grid1"]' },
    ])
      assert.equal(taken('none', { ...shared, ...accepted }), ['own', 'guest'])
  },
)
