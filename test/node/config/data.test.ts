// Tests the config sections `[data]` and `[dataset.NAME]`, and `bytes_min` in prices.

import { configChanges } from '../../../node/config/changes.ts'
import { parseConfig, type Config } from '../../../node/config/config.ts'
import { settingsOf } from '../../../node/config/settings.ts'
import { assert, suite } from '../../harness.ts'

const t = suite('[data] section of the config')

const head = '[site]\nname = "a.example"\n[network]\nlisten = ["/ip4/127.0.0.1/tcp/7700"]\n'
const read = (text: string): Config =>
  parseConfig(head + text, 'gridnode.toml', { cores: 1, memoryBytes: 2 ** 30 })

t(
  'allows no data server by default, normalizes server URLs, and needs no restart for a change',
  () => {
    assert.equal(read('').data.from, [])
    const text = `[data]
allow = ["public", "HTTP://Store.example:80/"]
deny = ["192.0.2.0/24", "2001:db8::/32"]
proxy = "http://ada:hunter2@proxy.example:3128"
cache_max = "1GiB"
images = "none"
[dataset.genomes]
path = "/db/genomes"
`
    assert.equal(settingsOf(read(text)).data, {
      from: ['public', 'http://store.example'],
      datasets: [{ name: 'genomes', version: '', homes: [] }],
    })
    assert.equal(configChanges(head, head + text).restart, [])
  },
)

t("rejects invalid values, and never quotes a URL's password in the error", () => {
  const origins = Array.from({ length: 17 }, (_, at) => `https://s${at}.example`)
  const long = Array.from(
    { length: 32 },
    (_, at) => `[dataset.${'n'.repeat(60)}${at}]\npath = "/d"\nversion = "${'1'.repeat(20)}"`,
  )
  for (const [text, expected] of [
    ['[data]\nallow = ["https://data.example/ref"]', /an origin without a path/],
    ['[data]\nallow = ["https://ada:hunter2@data.example"]', /cannot contain credentials/],
    [`[data]\nallow = ${JSON.stringify(origins)}`, /at most 16 origins/],
    ['[data]\ndeny = ["192.0.2.0/33"]', /expected a network/],
    ['[data]\nproxy = "socks5://ada:hunter2@proxy.example"', /data.proxy: expected a URL/],
    ['[dataset.genomes]\nversion = "1"', /dataset.genomes.path: missing/],
    [long.join('\n'), /the limit is 3 KiB/],
  ] as const) {
    assert.ok(!assert.throws(() => read(text), expected).message.includes('hunter2'))
  }
})

t('[PRICE-9] price rows with bytes_min are ordered before the other rows', () => {
  const { rows } = read('[price.all]\n[price.heavy]\nbytes_min = "10GiB"').prices
  assert.equal(
    rows.map(({ name, bytes_min }) => [name, bytes_min]),
    [
      ['heavy', 10 * 2 ** 30],
      ['all', undefined],
    ],
  )
})
