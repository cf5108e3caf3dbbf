// Tests the released names of config sections, keys and values.

import { configChanges } from '../../../node/config/changes.ts'
import { parseConfig, type Config } from '../../../node/config/config.ts'
import { aliasRows, configHelp, configKeys } from '../../../node/config/reference.ts'
import { configText } from '../../../node/config/text.ts'
import { keyAliases, releasedKey, standardKey } from '../../../protocol/api/config-aliases.ts'
import { assert, suite } from '../../harness.ts'

const machine = { cores: 8, memoryBytes: 2 ** 34 }
const head = '[site]\nname = "a.example"\n[network]\nlisten = []\n'
const read = (text: string): Config => parseConfig(head + text, 'f', machine)

/** Each pair is written as `released|standard`. No value is a default. */
const limit = `gets|allocation = "9 cr a month"
beyond|on_exhaustion = "slow|deprioritize"
over|overdraft = "2 cr"`
const samples = [
  `[people|users]\n${limit}\nown_work|local_price_factor = 0.5`,
  `[person|user."e.ve"]\n${limit}`,
  `[project.p]\n${limit}\npeople|members = ["ada"]\neach|per_user_limit = "1 cr"`,
  '[project]\np = { of|authority = "b.example" }',
  '[attributes]\nmemory_kept_by|memory_enforcement = "cgroups"',
  '[console]\nstay|session_lifetime = "1h"\nothers|job_visibility = "all"',
  '[console]\nframes|frame_ancestors = ["https://a.example"]',
  '[data]\nfrom|allow = ["public"]\nnever|deny = ["192.0.2.0/24"]',
  '[failover]\nafter|timeout = "20s"',
  '[market]\nbidder = "/bid"\nbidder_fails|bidder_fallback = "posted"',
  '[notify]\nrun|program = "/hook"\nsite|admin_addresses = ["ops@a.example"]',
  '[price.p]\nfor|job_type = "interruptible"',
  `[queues]
age_points|age_weight = 1
fair_points|fair_share_weight = 2
fair_half_life|fair_share_half_life = "1d"
urgent|urgent_threshold = 3
urgent_for|urgent_timeout = "1m"
owners|user_priority.ada = 4`,
  '[rentals]\ncores = 1\nsoonest|lead_time_min = "1m"\nahead|lead_time_max = "1d"',
  '[scheduler]\nsandbox_show|sandbox_paths = ["/x"]',
  '[scheduler]\nkind = "pbs"\nlicences|licenses = ["x"]',
  '[scheduler]\nkind = "grid-engine"\nlicence_complexes|license_complexes = ["x"]',
]

const t = suite('config aliases')

t('a released name means the same as its standard name, and renaming is no change', () => {
  for (const [, old, now] of keyAliases) assert.match(samples.join(), `${old}|${now}`)
  for (const sample of samples) {
    const [old, now] = [sample.replaceAll(/\|\w+/g, ''), sample.replaceAll(/\w+\|/g, '')]
    assert.equal(read(old), read(now))
    assert.equal(configChanges(old, now), { live: [], restart: [] })
  }
})

t('other sites and programs still get the released names', () => {
  const { attributes, people } = read(`[attributes]
memory_enforcement = "cgroups"
[users]
allocation = "1 cr a month"
on_exhaustion = "deprioritize"`)
  assert.equal([...attributes], [['memory_kept_by', 'cgroups']])
  assert.equal(people?.everybody?.beyond, 'slow')
  const standard = ['users.allocation', 'user.a.overdraft', 'data.allow', 'notify.from']
  const released = ['people.gets', 'person.a.overdraft', 'data.from', 'notify.from']
  assert.equal([standard.map(releasedKey), released.map(standardKey)], [released, standard])
})

t('names that the administrator chooses are not translated', () => {
  const { people } = read('[user.over]\ngets = "1 cr a month"\n[project.people]\n')
  assert.equal([...people!.people.keys(), ...people!.projects.keys()], ['over', 'people'])
})

t('an error cites the name and line in the file', () => {
  for (const [text, error] of [
    ['[person.eve]\r\n\r\ngets = 5', 'f:7: person.eve.gets: expected an amount'],
    ['[people]\n[users]\ngets = 5', 'f:7: users.gets: expected an amount'],
    ['[project.p]\nof = "b.example"\neach = "1 cr"', 'f:7: project.p.each: only the'],
    ['[log]\nstay = "1h"', 'f:6: log.stay: unknown key; it belongs in [console]'],
    [
      '[data]\nallow = []\nfrom = []',
      'f:7: data.from: same as data.allow on line 6; use only the name allow',
    ],
    ['[people]\nown_work = 1\n[users]\nover = "1 cr"', 'f:7: users: same as people on line 5'], // verbatim
  ] as const) {
    assert.match(assert.throws(() => read(text), /has 1 error/).message, error)
  }
})

t('the empty sections that init used to write do not conflict with standard names', () => {
  const empty = '[people]\n#gets = "1 cr a month"\n[person]\n[queues.owners]\n'
  const added = '[users]\nlocal_price_factor = 1\n[user.eve]\n[queues.user_priority]\nada = 1\n'
  assert.equal([read(empty + added), read(added + empty)], [read(added), read(added)])
})

t('init accepts released names, and writes standard ones', () => {
  const set = { 'data.from': '[]', 'person.e.ve.gets': '"1 cr a month"' }
  const text = configText({ site: 'a.example', listen: [], scheduler: 'none', set }, machine)
  assert.match(text, '[data]\nallow = []\n#')
  assert.match(text, '[user."e.ve"]\nallocation = "1 cr a month"\n')
})

t('only the full help shows aliases and advanced keys', () => {
  const [short, full] = [configHelp(), configHelp(true)]
  const advanced = configKeys().flatMap((key) => (key.advanced ? [`\n  ${key.name}\n`] : []))
  assert.ok(advanced.includes('\n  exposure\n'))
  for (const name of [...advanced, ...aliasRows().map(([alias]) => alias)]) {
    assert.equal([short.includes(name), full.includes(name)], [false, true], name)
  }
  assert.equal(
    full.split('\n').filter((line) => line.length > 80),
    [],
  )
  assert.equal(full.match(/slurm\.conf/g)?.length, 1)
})
