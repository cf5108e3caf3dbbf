// Tests the migrations of the config: former names, and the files that a downgrade set aside.

import * as fs from 'node:fs'
import { dirname, join, relative } from 'node:path'
import { loadConfig, parseConfig, type Config } from '../../../node/config/config.ts'
import { configText } from '../../../node/config/text.ts'
import { configKeyNames } from '../../../node/migrations/config-files.ts'
import {
  formerKeys,
  renamingAdvice,
  withCurrentNames,
} from '../../../node/migrations/config-keys.ts'
import { downgradedConfig } from '../../../node/migrations/downgraded-config.ts'
import { sha256Hex } from '../../../protocol/base/crypto.ts'
import { assert, suite, type Context } from '../../harness.ts'

const machine = { cores: 8, memoryBytes: 2 ** 34 }
const head = '[site]\nname = "a.example"\n[network]\nlisten = []\n'
const converted = (text: string): string => withCurrentNames('f', text).text
const read = (text: string): Config => parseConfig(converted(head + text), 'f', machine)

/** Each pair is written as `former|current`. No value is a default. */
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

const t = suite('migration of the config')

t('every former name is replaced, and the config itself knows none', () => {
  for (const [, old, now] of formerKeys) assert.match(samples.join(), `${old}|${now}`)
  for (const sample of samples) {
    const [old, now] = [sample.replaceAll(/\|\w+/g, ''), sample.replaceAll(/\w+\|/g, '')]
    assert.equal(converted(old), now)
    assert.equal(withCurrentNames('f', now), { file: 'f', text: now })
    assert.equal(read(old), parseConfig(head + now, 'f', machine))
    if (!old.includes('[attributes]'))
      assert.throws(() => parseConfig(head + old, 'f', machine), /unknown (key|section)/)
  }
})

t('comments, strings, spacing and line ends stay as they are', () => {
  const sample = [
    '# [people] gets = "slow" \u{1f600}',
    'console . stay|session_lifetime   =  "1h"  # stay',
    'notify = { run|program = "/run", from = "site" }',
    '[ people|users ] # people', // verbatim
    '#gets = "1 cr a month"',
    'own_work|local_price_factor = 0.5',
    "[person|user.'é.gets']",
    'note = """',
    'gets = "slow"',
    '"""',
  ].join('\r\n')
  assert.equal(converted(sample.replaceAll(/\|\w+/g, '')), sample.replaceAll(/\w+\|/g, ''))
  assert.equal(
    converted(`["people"]\n'beyond' = 'slow'`), // verbatim
    '[users]\non_exhaustion = "deprioritize"',
  )
})

t('names that the administrator chooses are not translated', () => {
  const { people } = read('[user.over]\ngets = "1 cr a month"\n[project.people]\n')
  assert.equal([...people!.people.keys(), ...people!.projects.keys()], ['over', 'people'])
})

t('an error cites the line in the file', () => {
  for (const [text, error] of [
    ['[person.eve]\r\n\r\ngets = 5', 'f:7: user.eve.allocation: expected an amount'],
    ['[people]\n[users]\ngets = 5', 'f:7: users.allocation: expected an amount'],
    ['[project.p]\nof = "b.example"\neach = "1 cr"', 'f:7: project.p.per_user_limit: only the'],
    ['[people]\ngets = ', 'f:6: invalid TOML'],
    [
      '[data]\nallow = []\nfrom = []',
      'f:7: data.from: same as data.allow on line 6; use only the name allow',
    ],
    ['[people]\nown_work = 1\n[users]\nover = "1 cr"', 'f:7: users: same as people on line 5'], // verbatim
  ] as const) {
    assert.match(assert.throws(() => read(text), /f:/).message, error)
  }
})

t('the empty sections that init wrote do not conflict with current names', () => {
  const empty = '[people]\n#gets = "1 cr a month"\n[person]\n[queues.owners]\n'
  const added = '[users]\nlocal_price_factor = 1\n[user.eve]\n[queues.user_priority]\nada = 1\n'
  assert.equal([read(empty + added), read(added + empty)], [read(added), read(added)])
})

t('init writes only current names', () => {
  const set = { 'data.from': '[]', 'person.e.ve.gets': '"1 cr a month"' }
  const text = configText({ site: 'a.example', listen: [], scheduler: 'none', set }, machine)
  assert.match(text, '[data]\nallow = []\n#')
  assert.match(text, '[user."e.ve"]\nallocation = "1 cr a month"\n')
  assert.equal(
    converted(text.replaceAll(/^#(?=\w+ = )/gm, '')),
    text.replaceAll(/^#(?=\w+ = )/gm, ''),
  )
})

const [former, current] = ['[data]\nfrom = [] # none\n', '[data]\nallow = [] # none\n']

function directoryWith(ctx: Context, files: Record<string, string>): string {
  const directory = fs.realpathSync(ctx.tmp())
  for (const [name, text] of Object.entries(files)) {
    fs.mkdirSync(dirname(join(directory, name)), { recursive: true, mode: 0o700 })
    fs.writeFileSync(join(directory, name), text, { mode: 0o600 })
  }
  return directory
}

function migrate(directory: string) {
  const kept: Record<string, string> = {}
  const reports: string[] = []
  for (const step of [downgradedConfig, configKeyNames]) {
    step({
      directory,
      keep: (path) => void (kept[relative(directory, path)] ??= contentOf(path)),
      report: (message) => void reports.push(message),
    })
  }
  return { kept, reports, text: loadConfig(join(directory, 'gridnode.toml')).text }
}

function contentOf(...path: string[]): string {
  return fs.readFileSync(join(...path), 'utf8')
}

t("a site's own files are saved and rewritten once, and keep their modes", (ctx) => {
  const files = { 'gridnode.toml': head + former, 'gridnode.d/a.toml': 'people.own_work = 1' }
  const directory = directoryWith(ctx, { ...files, 'gridnode.d/b.toml': '[log]' })
  fs.chmodSync(join(directory, 'gridnode.toml'), 0o640)
  const before = loadConfig(join(directory, 'gridnode.toml')).text
  const { kept, text } = migrate(directory)
  assert.equal([kept, text], [files, before])
  assert.equal(contentOf(directory, 'gridnode.toml'), head + current)
  assert.equal(contentOf(directory, 'gridnode.d/a.toml'), 'users.local_price_factor = 1')
  assert.equal(fs.statSync(join(directory, 'gridnode.toml')).mode & 0o777, 0o640)
  assert.equal(migrate(directory), { kept: {}, reports: [], text })
})

t('a deployed, linked or read-only file is not written, and its keys apply', (ctx) => {
  const etc = directoryWith(ctx, { 'gridnode.toml': head, 'gridnode.d/a.toml': former })
  const deployed = directoryWith(ctx, {})
  fs.symlinkSync(join(etc, 'gridnode.toml'), join(deployed, 'gridnode.toml'))
  const [linked, hardLinked, readOnly] = [
    (path: string) => fs.symlinkSync(join(etc, 'gridnode.d/a.toml'), path),
    (path: string) => fs.linkSync(join(directoryWith(ctx, { a: former }), 'a'), path),
    (path: string) => fs.writeFileSync(path, former, { mode: 0o400 }),
  ].map((create) => {
    const directory = directoryWith(ctx, { 'gridnode.toml': head, 'gridnode.d/README': '' })
    create(join(directory, 'gridnode.d/a.toml'))
    return directory
  })
  for (const directory of [deployed, linked!, hardLinked!, readOnly!]) {
    const file = join(directory === deployed ? etc : directory, 'gridnode.d/a.toml')
    const { kept, reports, text } = migrate(directory)
    assert.equal([kept, contentOf(file)], [{}, former])
    assert.equal(reports, [
      `${file} uses former names, which still apply; change line 2: from to allow`,
    ])
    assert.match(text, '[data]\nallow = []')
  }
})

t('a file that cannot be saved is not written', (ctx) => {
  const directory = directoryWith(ctx, { 'gridnode.toml': head + former })
  const reports: string[] = []
  const keep = (): never => {
    throw new Error('the disk is full')
  }
  configKeyNames({ directory, keep, report: (message) => void reports.push(message) })
  assert.equal(contentOf(directory, 'gridnode.toml'), head + former)
  assert.match(reports[0]!, 'the disk is full')
})

t('a single file that others may write is protected', (ctx) => {
  const file = join(directoryWith(ctx, { 'gridnode.toml': head }), 'gridnode.toml')
  fs.chmodSync(file, 0o664)
  assert.throws(() => loadConfig(file), /is writable by other users/)
  migrate(dirname(file))
  assert.equal(fs.statSync(file).mode & 0o777, 0o644)
})

function generated(saved: string, text: string): string {
  const header = `# Generated by 'gridnode admin downgrade'. An upgrade puts back\n# ${saved}.\n`
  return `${header}# ${sha256Hex(text)}\n\n${text}`
}

t('the files that two downgrades set aside are put back', (ctx) => {
  const newKey = 'data.module_maintainers = ["easybuild"]'
  const directory = directoryWith(ctx, {
    'gridnode.toml': generated('gridnode.toml.0.6.orig', head),
    'gridnode.toml.0.6.orig': generated('gridnode.toml.0.7.orig', head),
    'gridnode.toml.0.7.orig': head + former,
    'gridnode.d/a.toml': generated('a.toml.0.7.orig', ''),
    'gridnode.d/a.toml.0.7.orig': newKey,
  })
  migrate(directory)
  assert.equal(fs.readdirSync(directory, { recursive: true }).length, 3)
  assert.equal(contentOf(directory, 'gridnode.toml'), head + current)
  assert.equal(contentOf(directory, 'gridnode.d/a.toml'), newKey)
})

t('the link that a downgrade replaced is put back', (ctx) => {
  const target = join(directoryWith(ctx, { 'gridnode.toml': head + former }), 'gridnode.toml')
  const directory = directoryWith(ctx, {
    'gridnode.toml': generated('gridnode.toml.0.7.orig', head),
  })
  fs.symlinkSync(target, join(directory, 'gridnode.toml.0.7.orig'))
  assert.match(migrate(directory).text, '[data]\nallow = []')
  assert.equal(fs.readlinkSync(join(directory, 'gridnode.toml')), target)
  assert.equal(contentOf(target), head + former)
})

t('an edit after a downgrade is not discarded', (ctx) => {
  const edited = `${generated('gridnode.toml.0.7.orig', head)}# edit`
  const directory = directoryWith(ctx, { 'gridnode.toml': edited, 'gridnode.toml.0.7.orig': head })
  assert.throws(() => migrate(directory), /was edited after the downgrade/)
  assert.equal(contentOf(directory, 'gridnode.toml'), edited)
})

t('a removed key is dropped in every form, with a warning', () => {
  const forms = [
    [
      '[scheduler]\nsandbox_view = "all"\ncores = 1',
      '[scheduler]\n# sandbox_view = "all"\ncores = 1',
    ],
    ['scheduler.sandbox_view = """\nall"""', '# scheduler.sandbox_view = """\n# all"""'],
    ['scheduler = { sandbox_view = "all", cores = 1 }', 'scheduler = { cores = 1 }'],
    ['scheduler = { cores = 1, sandbox_view = "system" }', 'scheduler = { cores = 1 }'],
    ['scheduler = {sandbox_view = "all"}', 'scheduler = {}'],
  ] as const
  for (const [old, now] of forms) {
    const converted = withCurrentNames('f', old)
    assert.equal(converted.text, now)
    assert.match(
      renamingAdvice(converted).join(),
      /^f, line \d: scheduler.sandbox_view is ignored; .*sandbox_paths$/,
    )
  }
})
