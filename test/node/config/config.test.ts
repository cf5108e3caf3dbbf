// Tests the config file: what is accepted, what is rejected and with which message, and the file
// that init writes.

import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import {
  ConfigProblem,
  parseConfig,
  parseSources,
  readConfig,
  type Config,
} from '../../../node/config/config.ts'
import { configKeys, defaultText, kindsText } from '../../../node/config/reference.ts'
import { configText, recordedDefaults } from '../../../node/config/text.ts'
import { resultBytesMax, shareLimits } from '../../../node/staging/space/default-limits.ts'
import { schedulerKinds } from '../../../protocol/rules/jobs/platform/scheduler-traits.ts'
import { assert, suite } from '../../harness.ts'
import { configWithEveryKey } from './every-key.ts'

const machine = { cores: 8, memoryBytes: 16 * 2 ** 30 }
const choices = {
  site: 'site-a.example',
  listen: ['/ip4/127.0.0.1/tcp/7700'],
  scheduler: 'embedded',
} as const
const smallest = `[site]
name = "site-a.example"
[network]
listen = ["/ip4/127.0.0.1/tcp/7700"]
`

const read = (text: string): Config => parseConfig(text, 'gridnode.toml', machine)

function faults(text: string): string {
  const error = assert.throws(() => read(text), /./)
  assert.ok(error instanceof ConfigProblem, String(error.stack))
  return error.message
}

const t = suite('config file')

t('has a default for every key except the name and the addresses', () => {
  const config = read(smallest)
  assert.equal(config.scheduler, {
    kind: 'embedded',
    cores: 8,
    memoryBytes: 16 * 2 ** 30,
    walltimeSecondsMax: 86_400,
    sandbox: 'auto',
    sandboxShow: [],
    sandboxNetwork: true,
    limits: { processesMax: 10_000, openFilesMax: 65_536 },
    speedPermille: 1_000,
  })
  assert.equal(config.market.windowMs, 1_000)
  assert.equal(config.market.queueAheadPermille, 1_000)
  assert.equal(config.credit.defaultLimit, 0n)
  assert.equal(config.api.socketMode, 0o600)
})

t('the documented defaults are the actual ones', () => {
  assert.equal(read(configWithEveryKey(machine)), read(smallest))
})

t('the file that init writes sets only a few keys, and names the reference', () => {
  const text = configText(choices, machine)
  const written = read(text)
  assert.equal(text.match(/^\w+ = /gm)?.length, 13)
  assert.match(text, "'gridnode help config'")
  const defaults = read(smallest)
  // New sites get larger limits. A config without these keys keeps the values that it always had.
  const limitsOf = ({ credit, limits, scheduler }: typeof written) => [
    credit.defaultLimit,
    limits.defaultBudgetMax,
    scheduler.kind === 'embedded' && scheduler.walltimeSecondsMax,
  ]
  assert.equal(limitsOf(written), [10_000_000_000n, 5_000_000_000n, 7 * 86_400])
  assert.equal(limitsOf(defaults), [0n, 100_000_000n, 86_400])
  assert.equal([written.queues?.fairPoints, defaults.queues], [10_000, undefined])
  const unset = text
    .replace(/^(default_limit|default_budget|walltime_max|allow|fair_share|in_place) = .*\n/gm, '')
    .replace('\nshared = false\n', '\n')
  assert.equal(read(unset), defaults)
})

t('[SPACE-1] the limits of a new site follow the space unless a key is set', () => {
  const limitsWith = (set: Record<string, string>, gib: number): number[] => {
    const text = configText({ ...choices, set }, machine)
    const { staging } = parseSources([{ file: '', text }], machine, recordedDefaults()).config
    const { shareBytesMax, namedBytesMax = 0 } = shareLimits(staging, gib * 2 ** 30)
    const results = resultBytesMax(staging, gib * 2 ** 30)
    return [shareBytesMax, namedBytesMax, results].map((bytes) => bytes / 2 ** 30)
  }
  assert.equal(limitsWith({}, 5), [4, 5, 10])
  assert.equal(limitsWith({}, 400), [20, 400, 400])
  assert.equal(limitsWith({}, 4_096), [32, 4_096, 4_096])
  const set = { 'staging.spool_max': '"400GiB"', 'staging.share_max': '"1GiB"' }
  assert.equal(limitsWith(set, 400), [1, 0, 200])
})

t('the reference omits no key', () => {
  const documented = configKeys(machine).map(({ section, name }) => `${section}.${name}`)
  for (const section of [
    'site',
    'network',
    'api',
    'scheduler',
    'tariff',
    'market',
    'credit',
    'ledger',
    'accounts',
    'staging',
    'limits',
    'log',
  ]) {
    const kinds =
      section === 'scheduler' ? schedulerKinds.map((kind) => `kind = "${kind}"\n`) : ['']
    for (const kind of kinds) {
      const known = / expected one of (.*)/.exec(faults(`[${section}]\n${kind}zzzzzzzz = 1\n`))?.[1]
      for (const key of known?.split(', ') ?? assert.fail(`no keys of ${section}`)) {
        assert.ok(documented.includes(`${section}.${key}`), key)
      }
    }
  }
})

t('every key documents its meaning, its valid values and its default', () => {
  const keys = configKeys(machine)
  for (const { section, name, means, takes } of keys) {
    assert.match(means, /^[A-Z].*\.$/, `${section}.${name}`)
    assert.ok(takes !== '', `${section}.${name}`)
  }
  const told = (section: string, name: string) => {
    const key = keys.find((one) => one.section === section && one.name === name)
    return key && [key.takes, defaultText(key), kindsText(key), key.live]
  }
  assert.equal(told('market', 'window'), ['50ms to 10m', 'default "1s"', '', true])
  assert.equal(told('scheduler', 'cores'), ['1 to 65536', 'default all', 'embedded', false])
  assert.equal(told('scheduler', 'memory_enforced')?.slice(1), [
    'default false',
    'batch schedulers',
    false,
  ])
  assert.equal(told('scheduler', 'speed')?.slice(2), ['', true])
  assert.equal(told('queue.NAME', 'walltime'), ['1s to 366d', 'default no limit', '', true])
  assert.equal(told('network', 'listen')?.[1], 'required')
})

t('parses values with units, such as credits, durations and sizes', () => {
  const config = read(`${smallest}
[scheduler]
kind = "slurm"
conf = "/etc/slurm/slurm.conf"
partition = "batch"
arguments = ["--account=grid"]
memory_enforced = true
draining = true
speed = 1.25
[tariff]
task = "0.000001 cr"
core_hour = "12.5 credits"
load_factor_max = 3
[market]
window = "250ms"
lease = "1h30m"
queue_ahead = 0.5
[credit]
default_limit = "12 cr"
limits = { "site-b.example" = "1000 cr" }
[attributes]
arch = "x86_64"
seats = 4
[staging]
spool_max = "512MiB"
`)
  assert.equal(config.scheduler, {
    kind: 'slurm',
    environment: { SLURM_CONF: '/etc/slurm/slurm.conf' },
    binDirectory: undefined,
    partition: 'batch',
    routes: [],
    extraArguments: ['--account=grid'],
    memoryEnforced: true,
    worklifeSeconds: 60,
    bubblewrap: false,
    speedPermille: 1_250,
  })
  assert.equal(config.tariff.task, 1n)
  assert.equal(config.tariff.coreHour, 12_500_000n)
  assert.equal(config.tariff.loadFactorMaxPermille, 3_000)
  assert.equal(config.market.windowMs, 250)
  assert.equal(config.market.leaseSeconds, 5_400)
  assert.equal([...config.credit.limits], [['site-b.example', 1_000_000_000n]])
  assert.equal(
    [...config.attributes],
    [
      ['arch', 'x86_64'],
      ['seats', 4],
    ],
  )
  assert.equal(config.staging.spoolBytesMax, 512 * 2 ** 20)
})

t('the ledger is served only on the configured address', () => {
  const listenOf = (value: string) => read(`${smallest}[ledger]\nlisten = ${value}\n`).ledger.listen
  assert.equal(read(smallest).ledger.listen, 'off')
  assert.equal(listenOf('"127.0.0.1:7780"'), { host: '127.0.0.1', port: 7_780 })
  assert.equal(listenOf('"[::1]:0"'), { host: '::1', port: 0 })
  assert.equal(listenOf('"off"'), 'off')
  for (const wrong of [
    '7780',
    '":7780"',
    '"localhost:7780"',
    '"127.0.0.1"',
    '"127.0.0.1:65536"',
    '"127.0.0.1:"',
    '"::1:7780"',
    '"[127.0.0.1]:80"',
    '"http://127.0.0.1:80"',
    '"/ip4/127.0.0.1/tcp/7780"',
    '""',
    'false',
  ]) {
    const text = `${smallest}[ledger]\nlisten = ${wrong}\n`
    assert.match(faults(text), 'ledger.listen: expected an IP address and a port such as')
  }
})

t('reports all errors in a file at once, with line numbers', () => {
  const message = faults(`# a comment
[site]
name = "Site A"

[network]
listn = ["/ip4/127.0.0.1/tcp/7700"]

[scheduler]
kind = "embedded"
partition = "batch"
cores = "four"
memory = 4096

[market]
window = 10
lease = "10 parsecs"
core_hour = "1 cr"

[credit]
default_limit = 100
limits = { "Not A Site" = "1 cr", "site-b.example" = "lots" }

[marketing]
x = 1
`)
  assert.equal(
    message,
    `the config has 13 errors:
  gridnode.toml:3: site.name: expected a name of lower-case letters, digits, - and ., such as \
"site-a.example", got "Site A"
  gridnode.toml:5: network.listen: missing; expected listen = ["/ip4/0.0.0.0/tcp/7700"], the \
addresses on which other sites connect
  gridnode.toml:6: network.listn: unknown key; did you mean listen?
  gridnode.toml:10: scheduler.partition: valid only for kind = "slurm", but kind is "embedded"
  gridnode.toml:11: scheduler.cores: expected an integer from 1 to 65536, got "four"
  gridnode.toml:12: scheduler.memory: expected a size with a unit, such as "4GiB", from 1 MiB to \
1024 TiB, got 4096
  gridnode.toml:15: market.window: expected a duration with a unit, such as "500ms" or "2s", from \
50ms to 10m, got 10
  gridnode.toml:16: market.lease: expected a duration with a unit, such as "10m" or "1h30m", from 10s \
to 30d, got "10 parsecs"
  gridnode.toml:17: market.core_hour: unknown key; it belongs in [tariff]
  gridnode.toml:20: credit.default_limit: expected an amount such as "12.5 cr", at most \
9223372036854.775807 cr, got 100
  gridnode.toml:21: credit.limits.Not A Site: expected a site name as the key
  gridnode.toml:21: credit.limits.site-b.example: expected an amount such as "12.5 cr", at most \
9223372036854.775807 cr, got "lots"
  gridnode.toml:23: marketing: unknown section; did you mean market?`,
  )
})

t('reports a file that is empty, invalid TOML, or missing', (ctx) => {
  assert.equal(
    faults(''),
    `the config has 2 errors:
  gridnode.toml:1: site.name: missing; expected name = "site-a.example", the name of this \
site in the federation
  gridnode.toml:1: network.listen: missing; expected listen = ["/ip4/0.0.0.0/tcp/7700"], the \
addresses on which other sites connect`,
  )
  assert.match(
    faults('[site]\nname = site-a\n'),
    /^the config has 1 error:\n {2}gridnode.toml:2: invalid TOML at column 8: /,
  )
  for (const pasted of ['name =\u00a0"a"', 'name = \u201ca\u201d']) {
    assert.match(faults(`[site]\n${pasted}\n`), /:2: .*non-breaking spaces or typographic quotes/)
  }
  assert.match(faults('site = 5'), /:1: site: expected a section, got 5/)
  assert.throws(
    () => readConfig(join(ctx.tmp(), 'gridnode.toml')),
    /create one with 'gridnode init'/,
  )
  const latin = join(ctx.tmp(), 'gridnode.toml')
  writeFileSync(latin, Buffer.from([0x23, 0xe9, 0x0a]))
  assert.throws(() => readConfig(latin), /:1: expected UTF-8 text/)
})

t('reports correct line numbers across strings, lists and dotted keys', () => {
  const text = `title = """
[market]
window = 1
"""
[network]
listen = [ # the first
  "/ip4/127.0.0.1/tcp/1",
  'bad]',
]
[ site ]
name = 'bad name'
`
  const message = faults(`${text}[market]\nshortlist = 0\n[credit]\n"limits"."a b" = "1 cr"\n`)
  for (const place of [
    ':1: title: unknown key',
    ':6: network.listen: ',
    ':11: site.name: ',
    ':13: market.shortlist: expected an integer from 1 to 16, got 0',
    ':15: credit.limits.a b: ',
  ]) {
    assert.match(message, place)
  }
})

t('rejects invalid listen addresses', () => {
  const bad = [
    'tcp://1.2.3.4',
    '/ip4/1.2.3/tcp/1',
    '/ip4/1.2.3.4/tcp/65536',
    '/dns/a/tcp/1',
    '/ip4/1.2.3.4/udp/1',
    '/ip4/1.2.3.4/tcp/1/p2p/x',
    '/ip6/1.2.3.4/tcp/1',
  ]
  for (const address of bad) {
    assert.match(faults(smallest.replace('/ip4/127.0.0.1/tcp/7700', address)), ':4: network.listen')
  }
  assert.equal(read(smallest.replace('/ip4/127.0.0.1', '/ip6/::1')).network.listen, [
    '/ip6/::1/tcp/7700',
  ])
  const announced = read(`${smallest}announce = ["/dns/a.example/tcp/7700"]`)
  assert.equal(announced.network.announce, ['/dns/a.example/tcp/7700'])
})

t('the console can be exposed only over loopback or an encrypted connection', () => {
  const of = (...lines: readonly string[]) => `${smallest}[console]\n${lines.join('\n')}\n`
  const { console } = read(smallest)
  assert.equal(console, {
    socketMode: 0o600,
    url: '',
    listen: 'off',
    others: 'summary',
    frames: [],
    staySeconds: 30 * 86_400,
  })
  assert.equal(read(of('socket_mode = "0660"')).console.socketMode, 0o660)
  const shared = '[api]\nsocket_mode = "0660"\n'
  assert.equal(read(smallest + shared).console.socketMode, 0o660)
  assert.equal(read(`${of('socket_mode = "0600"')}${shared}`).console.socketMode, 0o600)
  const [mine, all] = ['listen = "127.0.0.1:7790"', 'listen = "0.0.0.0:7790"']
  assert.equal(read(of(mine)).console.listen, { host: '127.0.0.1', port: 7_790 })
  assert.match(faults(of(all)), ':6: console.listen: expected a loopback address')
  assert.equal(read(of(all, 'url = "https://grid.example/"')).console.url, 'https://grid.example/')
  const frames = 'frame_ancestors = ["https://portal.example:8443"]'
  assert.equal(read(of(frames)).console.frames, ['https://portal.example:8443'])
  for (const [line, expected] of [
    ['socket_mode = "0666"', '"0600" (owner only)'],
    ['session_lifetime = "1m"', 'from 10m to 366d'],
    ['job_visibility = "some"', '"summary" or "none" or "all"'],
    ['frame_ancestors = ["https://portal.example/x"]', 'expected an origin without a path'],
    ['frame_ancestors = ["http://portal.example"]', 'expected an origin without a path'],
    ['frame_ancestors = ["https://*"]', 'expected an origin without a path'],
    ['url = "http://grid.example/"', 'expected a URL such as "https://'],
  ] as const)
    assert.match(faults(of(line)), expected)
  assert.match(faults(`${smallest}[limits]\nconsole_connections = 3\n`), 'from 4 to 10000')
})

t('rejects values that contradict each other', () => {
  assert.match(
    faults(`${smallest}[market]\nwindow = "30s"\n`),
    'market.bid_validity: must be longer',
  )
  const own = `${smallest}[credit.limits]\n"site-a.example" = "1 cr"\n`
  assert.match(faults(own), 'has no credit limit with itself')
  assert.match(faults(`${smallest}[attributes]\ncores_free = 7\n`), ':6: attributes.cores_free: ')
  assert.match(faults(`${smallest}[attributes]\nx = -1\n`), ':6: attributes.x: ')
  assert.match(faults(`${smallest}[api]\nsocket_mode = "0666"\n`), '"0600" (owner only)')
  assert.match(faults(`${smallest}[attributes]\nx = 2026-01-01\n`), 'got a date')
})

t(
  'only the site that owns a project sets its allocation; a multi-site project cannot be warn-only',
  () => {
    const people =
      'members = ["ada@b.example"]\nallocation = "9 cr a month"\nper_user_limit = "2 cr"\n'
    const climate = (lines: string): string => `${smallest}[project.climate]\n${lines}`
    const { each, allowance } = read(
      climate(`${people}on_exhaustion = "deprioritize"`),
    ).people!.projects.get('climate')!
    assert.equal([each, allowance?.beyond, allowance?.over], [2_000_000n, 'slow', 900_000n])
    assert.match(
      faults(climate(`${people}on_exhaustion = "warn"`)),
      'is not allowed for a project with users of other sites',
    )
    for (const key of [
      'allocation = "9 cr a year"',
      'per_user_limit = "2 cr"',
      'overdraft = "2 cr"',
      'on_exhaustion = "deprioritize"',
    ]) {
      assert.match(
        faults(climate(`authority = "a.example"\n${key}`)),
        "only the project's authority can set this key",
      )
    }
    assert.equal(read(`${smallest}[users]\nlocal_price_factor = 0.5`).people?.ownWorkPermille, 500)
  },
)

t("the manual's examples can be appended to the file that init writes", () => {
  const written = configText(choices, machine)
  assert.ok(!written.includes('undefined'))
  const more = '[users]\nallocation = "9 cr a month"\n[project.physics]\nmembers = ["ada"]\n'
  const { people } = read(`${written}\n${more}`)
  assert.equal([people!.everybody!.gets, people!.projects.size], [9_000_000n, 1])
  const twice = faults(`${smallest}${more}\n\n[users]\non_exhaustion = "deprioritize"\n`)
  assert.match(twice, ':11: this section is already defined on line 5; merge the two')
})

t('a script can uncomment the keys that init writes', () => {
  const edited = configText(choices, machine)
    .replace('#window = "1s"', 'window = "2s"')
    .replace(/^#allocation = .*/m, 'allocation = "9 cr a month"')
    .replace('[credit.limits]\n', '$&"b.example" = "7 cr"\n')
  const { market, people, credit } = read(edited)
  assert.equal(
    [market.windowMs, people!.everybody!.gets, credit.limits.size],
    [2_000, 9_000_000n, 1],
  )
})

t('init can set any key', () => {
  const set = {
    'market.window': '"200ms"',
    'tariff.core_hour': '"3 cr"',
    'attributes.arch': '"arm64"',
    'credit.limits.site-b.example': '"7 cr"',
    'scheduler.speed': '1.5',
    'api.socket_mode': '"0660"',
  }
  const config = read(configText({ ...choices, set }, machine))
  assert.equal(config.market.windowMs, 200)
  assert.equal(config.tariff.coreHour, 3_000_000n)
  assert.equal([...config.attributes], [['arch', 'arm64']])
  assert.equal([...config.credit.limits], [['site-b.example', 7_000_000n]])
  assert.equal(config.scheduler.speedPermille, 1_500)
  assert.equal(config.api.socketMode, 0o660)
  const nothing = { ...choices, set: { nothing: '1' } }
  assert.throws(() => configText(nothing, machine), /expected section.key/)
  const wrong = { ...choices, set: { 'market.windw': '1' } }
  assert.match(faults(configText(wrong, machine)), 'did you mean')
})

t('any input yields either a config or a list of errors with line numbers', () => {
  const template = configWithEveryKey(machine)
  const pieces = [
    '[',
    ']',
    '"',
    "'",
    '=',
    '\n',
    '#',
    '{',
    '}',
    '.',
    '\\',
    '-',
    '0x',
    '1e9',
    'nan',
    'inf',
    '"""',
    '99999999999999999999',
    '2026-01-01',
    'true',
    '[[site]]',
    '__proto__',
    'constructor',
    '\u0000',
  ]
  let state = 1
  const random = (below: number): number => {
    state = (state * 48_271) % 2_147_483_647
    return state % below
  }
  for (let round = 0; round < 3_000; round++) {
    const at = random(template.length)
    const piece = pieces[random(pieces.length)] ?? ''
    const text = template.slice(0, at) + piece + template.slice(at + random(12))
    try {
      read(text)
    } catch (error) {
      assert.ok(error instanceof ConfigProblem, `${String(error)}\n${text}`)
      const lines = text.split('\n').length
      assert.ok(error.faults.length > 0)
      assert.ok(error.faults.every(({ line }) => line >= 1 && line <= lines))
    }
  }
})
