// Tests expressions over site attributes: their semantics, and that evaluation cannot hang, drift
// or depend on the machine.

import type { Outcome } from '../../../../protocol/base/outcome.ts'
import {
  compileRank,
  compileRequirement,
  requirementAttributes,
  requirementBytesMax,
  type Attributes,
} from '../../../../protocol/rules/jobs/requirements.ts'
import { offerAttributes } from '../../../../protocol/rules/market/offer.ts'
import { assert, suite } from '../../../harness.ts'
import { always, fc } from '../../../property.ts'

const requirements = suite('requirement expressions')

const site: Attributes = {
  site: 'a.example',
  scheduler: 'slurm',
  cores_total: 64,
  cores_free: 8,
  speed_permille: 1_500,
  rate_core_hour: 20_000,
  os: 'linux',
  arch: 'x86_64',
  software_gcc: '12.2',
  software_size: 7,
}

/** Asserts a refusal with this reason, and returns it. */
function refusal<R extends { readonly reason: string }>(
  outcome: Outcome<unknown, R>,
  reason: R['reason'],
): R {
  if (outcome.ok) return assert.fail(`expected the refusal '${reason}', it was accepted`)
  assert.equal(outcome.refusal.reason, reason)
  return outcome.refusal
}

function meets(text: string, attributes: Attributes = site): boolean {
  return assert.accepted(assert.accepted(compileRequirement(text))(attributes))
}

requirements(
  'expressions support comparison, logical operators, and lookups in maps and lists',
  () => {
    const holds = [
      'cores_total >= 64',
      'cores_free * 8 == cores_total',
      '-cores_free < 0',
      '7 / 2 == 3',
      'os == "linux" && arch in ["x86_64", "aarch64"]',
      '!(cores_free > 8) || false',
      '"gcc" in software',
      'software["gcc"] == "12.2"',
      'software.gcc.startsWith("12.")',
      'has(software.gcc) && !has(software.python)',
      'size(software) == 1',
      'os.size() == 5',
      'speed_permille > 1000 ? cores_free >= 4 : cores_free >= 8',
      'site.endsWith(".example")',
      'rate_core_hour <= 50000',
      'scheduler.contains("lur")',
      'cores_total % 10 == 4',
    ]
    for (const text of holds) assert.ok(meets(text), text)
    for (const text of holds) assert.ok(!meets(`!(${text})`), text)
  },
)

requirements('strings are ordered as versions, and are equal only if identical', () => {
  const attributes: Attributes = { ...site, kernel: '2.6.32', os_version: 'debian-9' }
  for (const text of [
    'kernel >= "2.6.5"',
    '"2.6.5" < kernel',
    'kernel < "3"',
    'kernel != "2.6.032"',
    'software["gcc"] > "9"',
    'os_version < "debian-12"',
    '(kernel) <= (kernel)',
    '(cores_total + 1) * 2 > 100 && !(kernel >= "2.6.100")',
    '-5 < -4',
    '1 - 2 < 0',
    'kernel >= (cores_total > 1 ? "2.6" : "9")',
    '(1 < 2) == true',
  ])
    assert.ok(meets(text, attributes), text)
})

requirements('expressions support maps of numbers, lists and GLUE 2 names', () => {
  const attributes: Attributes = {
    ...site,
    licences: { matlab: 2 },
    queues: ['long', 'short'],
    abilities: [],
  }
  for (const text of [
    'licences["matlab"] >= 2',
    '"matlab" in licences',
    '"long" in queues',
    '!("gpus" in abilities)',
    'total_logical_cpus == cores_total',
    'platform == "x86_64"',
    'free_slots == 8',
  ])
    assert.ok(meets(text, attributes), text)
  const missing = assert.accepted(compileRequirement('licences["idl"] >= 1'))
  assert.refused(missing(attributes), 'missing')
})

requirements('a rank expression must evaluate to an integer', () => {
  const rank = (text: string): bigint => assert.accepted(assert.accepted(compileRank(text))(site))
  assert.equal(rank('speed_permille - rate_core_hour / 100'), 1_300n)
  assert.equal(rank('software["gcc"] >= "12" ? 10 : 0'), 10n)
  refusal(compileRank('cores_total > 1'), 'type')
  refusal(compileRank('cores_totl'), 'type')
  assert.refused(assert.accepted(compileRank('gpus_total'))(site), 'missing')
})

requirements('[REQ-1] an expression that is too long is rejected', () => {
  const long = `cores_total > 1 ${' '.repeat(requirementBytesMax)}`
  assert.refused(compileRequirement(long), 'too_long')
})

requirements('[REQ-2] a syntax error reports its position', () => {
  const cases: readonly (readonly [text: string, position: number])[] = [
    ['cores_total >', 13],
    ['', 0],
    ['(cores_total > 1', 16],
    ['os == "linux', 6],
    [`${'('.repeat(60)}true${')'.repeat(60)}`, 50],
  ]
  for (const [text, position] of cases) {
    const found = refusal(compileRequirement(text), 'syntax')
    assert.equal([text, found.position], [text, position])
  }
  assert.refused(compileRequirement(`1 in [${'1,'.repeat(300)}1]`), 'syntax')
  assert.refused(compileRequirement(`true${' && true'.repeat(400)}`), 'syntax')
})

requirements(
  '[REQ-3] constructs that could hang or give machine-dependent results are rejected',
  () => {
    for (const text of [
      'os.matches("(a+)+$")',
      'matches(os, "a")',
      '[1, 2].all(x, x > 0)',
      '[1].exists(x, x > 0)',
      '[1].map(x, x) == [1]',
      'cores_total > 1.5',
      'double(cores_total) > 1',
      'int("4") > 3',
      'timestamp("2026-01-01T00:00:00Z") == timestamp("2026-01-01T00:00:00Z")',
      '1u < 2u',
      'b"a" == b"a"',
      'null == null',
      'type(1) == int',
      'dyn(1) == 1',
      'string(1) == "1"',
      'cel.bind(x, 1, x > 0)',
      'os.split("n").size() == 2',
      'os.lowerAscii() == "linux"',
    ]) {
      const compiled = compileRequirement(text)
      assert.equal([text, compiled.ok], [text, false])
      if (!compiled.ok) {
        assert.ok(['forbidden', 'type', 'syntax'].includes(compiled.refusal.reason), text)
      }
    }
    const compiled = compileRequirement('true && cores_total > 1.5')
    const { position, detail } = refusal(compiled, 'forbidden')
    assert.equal([position, detail], [22, 'expected an integer, got 1.5'])
  },
)

requirements('[REQ-4] names and types are checked before any site is evaluated', () => {
  const cases: readonly (readonly [text: string, detail: string])[] = [
    ['core_total > 4', "unknown name 'core_total'; did you mean cores_total?"],
    ['frobs > 4', "unknown name 'frobs'"],
    ['cores_total == "4"', 'no such overload: int == string'],
    ['cores_total', 'expected an expression of type bool, got int'],
    ['os + 1 == "x"', 'no such overload: string + int'],
  ]
  for (const [text, detail] of cases) {
    assert.equal([text, refusal(compileRequirement(text), 'type').detail], [text, detail])
  }
})

requirements('the result is unknown if a site does not publish a required attribute', () => {
  const asked = assert.accepted(compileRequirement('cpu_model == "x"'))
  assert.equal(refusal(asked(site), 'missing').detail, 'the site does not publish cpu_model')
  const key = assert.accepted(compileRequirement('software["python"] == "3"'))
  assert.equal(refusal(key(site), 'missing').detail, 'No such key: python')
  assert.ok(
    meets('cpu_model == "x" || cores_total > 1'),
    'an attribute that is not needed may be absent',
  )
  const wrong = assert.accepted(compileRequirement('cores_total > 1'))
  assert.refused(wrong({ cores_total: 'many' }), 'missing')
  assert.refused(wrong({ cores_total: 2 ** 60 }), 'missing')
})

requirements('division by zero and integer overflow make the result unknown', () => {
  for (const text of ['cores_total / 0 > 1', '9223372036854775807 + cores_total > 0']) {
    assert.refused(assert.accepted(compileRequirement(text))(site), 'undefined')
  }
})

requirements('JavaScript property names such as __proto__ are ordinary attribute keys', () => {
  for (const name of ['__proto__', 'constructor', 'toString']) {
    assert.ok(!meets(`"${name}" in software`))
    assert.ok(meets(`"${name}" in software`, { [`software_${name}`]: '1' }))
  }
})

requirements('every built-in attribute of an offer can be used in an expression', () => {
  const numbers = { tasks_queued: 0, tasks_running: 0, cores_total: 1, cores_free: 1 }
  const given = offerAttributes({
    ...numbers,
    memory_mib_total: 1,
    memory_mib_free: 1,
    cores_per_task_max: 1,
    memory_mib_per_task_max: 1,
    walltime_seconds_max: 1,
    speed_permille: 1,
    version: '1.0.0',
    results_mib_max: 1,
    machine: {},
    software: [],
    rate_task: 0n,
    rate_core_hour: 0n,
    rate_gib_hour: 0n,
    factor_permille: 1,
    site: 'a.example',
    scheduler: 'embedded',
    attributes: [],
    licences: [{ name: 'x', count: 1 }],
    data: { datasets: [{ name: 'genomes', version: '1' }] },
  } as unknown as Parameters<typeof offerAttributes>[0])
  for (const [name, value] of Object.entries(given)) {
    const kind =
      typeof value === 'number'
        ? 'integer'
        : typeof value === 'string'
          ? 'text'
          : Array.isArray(value)
            ? 'list'
            : typeof Object.values(value)[0] === 'string'
              ? 'texts'
              : 'integers'
    assert.equal([name, requirementAttributes[name]?.kind], [name, kind])
  }
})

requirements('any string compiles or is rejected, and evaluation is deterministic', async () => {
  const piece = fc.constantFrom(
    'cores_total',
    'os',
    'software',
    'site',
    '"gcc"',
    '4',
    '-1',
    '9223372036854775807',
    '1.5',
    ' ',
    '==',
    '<',
    '>=',
    '&&',
    '||',
    '!',
    '+',
    '-',
    '*',
    '/',
    '%',
    '?',
    ':',
    '(',
    ')',
    '[',
    ']',
    '.',
    ',',
    'in',
    'size',
    'has',
    'startsWith',
    'matches',
    'all',
    'true',
    '{',
    '}',
    "'",
    '\\',
    '\0',
  )
  await always(
    fc.property(fc.array(piece, { maxLength: 14 }), (pieces) => {
      const text = pieces.join('')
      const compiled = compileRequirement(text)
      if (!compiled.ok) {
        const { position } = compiled.refusal
        assert.ok(position >= 0 && position <= text.length, 'the position is within the expression')
        return
      }
      assert.equal(compiled.value(site), compiled.value(site))
    }),
    { numRuns: 3_000 },
  )
})

requirements('any character is accepted, and the compiler never throws', () => {
  for (const [text, os] of [
    ['os == "a\u{1F600}b"', 'a\u{1F600}b'],
    [String.raw`os == "\\ud83d\\ude00"`, String.raw`\ud83d\ude00`],
    [String.raw`os == "\U0001F600"`, '\u{1F600}'],
    ['os == "\u2028\u{10FFFF}"', '\u2028\u{10FFFF}'],
  ] as const) {
    const requirement = assert.accepted(compileRequirement(text))
    assert.equal(assert.accepted(requirement({ os })), true, text)
  }
  assert.refused(compileRequirement(String.raw`os == "\ud83d\ude00"`), 'syntax')
})

requirements(
  'GLUE 2 aliases such as amd64 for x86_64 match only in attributes that have GLUE 2 names',
  () => {
    const glue = { ...site, scheduler: 'grid-engine' }
    for (const text of [
      'platform == "amd64"',
      'platform == "x86_64"',
      '"amd64" == platform',
      'platform in ["amd64"]',
      '!(platform != "amd64")',
      'product_name == "sungridengine"',
      'arch != "amd64"',
    ])
      assert.equal(meets(text, glue), true, text)
    assert.equal(meets('product_name == "toString"'), false)
  },
)

/** A fully parenthesized expression, and its value according to JavaScript. */
interface Random<Value> {
  readonly text: string
  readonly value: Value
}

requirements('random expressions evaluate to the same value as in JavaScript', async () => {
  const { integer } = fc.letrec<{ integer: Random<bigint>; truth: Random<boolean> }>((tie) => ({
    integer: fc.oneof(
      { depthSize: 'medium', maxDepth: 4 },
      fc.integer({ min: 0, max: 9 }).map((value) => ({ text: `${value}`, value: BigInt(value) })),
      fc
        .tuple(tie('integer'), fc.constantFrom('+', '-', '*'), tie('integer'))
        .map(([a, op, b]) => ({
          text: `(${a.text} ${op} ${b.text})`,
          value:
            op === '+' ? a.value + b.value : op === '-' ? a.value - b.value : a.value * b.value,
        })),
      fc
        .tuple(tie('integer'), fc.constantFrom('/', '%'), fc.integer({ min: 1, max: 9 }))
        .map(([a, op, b]) => ({
          text: `(${a.text} ${op} ${b})`,
          value: op === '/' ? a.value / BigInt(b) : a.value % BigInt(b),
        })),
      tie('integer').map(({ text, value }) => ({ text: `-(${text})`, value: -value })),
      fc.tuple(tie('truth'), tie('integer'), tie('integer')).map(([is, a, b]) => ({
        text: `(${is.text} ? ${a.text} : ${b.text})`,
        value: is.value ? a.value : b.value,
      })),
    ),
    truth: fc.oneof(
      { depthSize: 'medium', maxDepth: 4 },
      fc
        .tuple(tie('integer'), fc.constantFrom('<', '>=', '=='), tie('integer'))
        .map(([a, op, b]) => ({
          text: `(${a.text} ${op} ${b.text})`,
          value:
            op === '<' ? a.value < b.value : op === '==' ? a.value === b.value : a.value >= b.value,
        })),
      fc
        .tuple(tie('truth'), fc.constantFrom('&&', '||', '==', '!='), tie('truth'))
        .map(([a, op, b]) => ({
          text: `(${a.text} ${op} ${b.text})`,
          value:
            op === '&&'
              ? a.value && b.value
              : op === '||'
                ? a.value || b.value
                : (a.value === b.value) === (op === '=='),
        })),
      tie('truth').map(({ text, value }) => ({ text: `!${text}`, value: !value })),
    ),
  }))
  await always(
    fc.property(integer, ({ text, value }) => {
      const compiled = compileRank(text)
      // Expressions that are too deep or too long are rejected; other tests cover that.
      if (!compiled.ok) return assert.ok(/exceeded|limit/i.test(compiled.refusal.detail), text)
      assert.equal(assert.accepted(compiled.value(site)), value, text)
    }),
    { numRuns: 2_000 },
  )
  for (const [text, value] of [
    ['100 - (17 + 5)', 78n],
    ['100 * (17 % 5)', 200n],
    ['-(1 < 2 ? 5 : 7)', -5n],
    ['100 - (17 - 5) - 1', 87n],
    ['((1 == 2) == (3 == 4)) ? 1 : 0', 1n],
    ['2 - -3', 5n],
  ] as const)
    assert.equal(assert.accepted(assert.accepted(compileRank(text))(site)), value, text)
})
