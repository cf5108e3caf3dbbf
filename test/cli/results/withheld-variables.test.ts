// Tests which files count as using a variable that was withheld from a job.

import { execFileSync } from 'node:child_process'
import {
  appendFileSync,
  cpSync,
  mkdirSync,
  readFileSync,
  rmSync,
  symlinkSync,
  truncateSync,
  writeFileSync,
} from 'node:fs'
import { dirname, join } from 'node:path'
import { deflateRawSync, deflateSync, gzipSync, zstdCompressSync } from 'node:zlib'
import type { Context as CommandContext } from '../../../cli/base/command.ts'
import type { SentJob } from '../../../cli/results/check/misses/task-view.ts'
import {
  neededVariables,
  withheldVerdict,
} from '../../../cli/results/check/misses/withheld-variables.ts'
import { mentionedIn, mentionedInFile } from '../../../cli/results/check/variables/mentions.ts'
import { mentionedInLayer } from '../../../cli/results/check/variables/software-mentions.ts'
import type { Withheld } from '../../../cli/results/check/variables/withheld.ts'
import type { ListedLayer } from '../../../cli/submit/share/list-layer.ts'
import { fileUsesOf } from '../../../protocol/rules/jobs/data/file-uses.ts'
import type { Lookup } from '../../../protocol/rules/jobs/data/lookups.ts'
import { assert, suite, type Context } from '../../harness.ts'

const t = suite('withheld variables')

/** The job was sent `run.py`, and has the layer `env`. */
function verdictBench(ctx: Context, text: string) {
  const root = ctx.tmp()
  const [own, library, unsent] = ['run.py', 'env/hub.py', 'notes'].map((name) => join(root, name))
  for (const path of [own!, library!, unsent!]) {
    mkdirSync(dirname(path), { recursive: true })
    writeFileSync(path, text)
  }
  const context = {
    directory: root,
    terminal: { env: { HOME: ctx.tmp() } },
  } as unknown as CommandContext
  const verdictOn = (
    path: string,
    given: Partial<Withheld>,
    kind: Lookup['kind'] | readonly Lookup['kind'][] = 'opened',
    host = 'b.example',
  ) => {
    const withheld = { key: 'k', secrets: [], tokens: [], others: [], searched: [], ...given }
    const record = { root, covered: [join(root, 'env')], snapshot: { withheld } }
    const row = { taskRows: [{ task: 0, site: host }] }
    const job = {
      record,
      row,
      rules: { home: '/home/ada' },
      task: 0,
      sent: { files: [['run.py']] },
    } as unknown as SentJob
    return withheldVerdict(
      context,
      fileUsesOf([kind].flat().map((one) => ({ kind: one, path }))),
      job,
    )?.text
  }
  const needed = () => neededVariables(context, 'k')
  return { own: own!, library: library!, unsent: unsent!, verdictOn, needed, context }
}

t('[VAR-14] a text mentions a variable by its name in any case, or by its prefix', () => {
  const mentions = (text: string) => mentionedIn(text, ['APP_DB_KEY']).length > 0
  const names = ['$APP_DB_KEY', 'app_db_key: str', '\0zAPP_DB_KEYc', '\0HOMEAPP_DB_KEYTERM']
  const using = [...names, "prefix='app_'", 'f"APP_{name}"', '\0APP_DB_\0', '\0APP_%s']
  assert.equal(using.filter(mentions), using)
  const others = ['$APP_DB_KEYS', 'MY_APP_DB_KEY', '"APP_NAME"', 'f"app_{n}"', '\0APP_NAME\0']
  assert.equal(others.filter(mentions), [])
  assert.equal(mentionedIn('\0Usage: dirname NAME\0SIZE\0', ['NAME', 'SIZE']), ['SIZE'])
})

t('[VAR-14] compressed code mentions a variable', (ctx) => {
  const code = 'x = 1\n'.repeat(50) + 'getenv("REF_BUILD")'
  const length = Buffer.alloc(4)
  const archives = {
    gzip: gzipSync(code),
    zstd: zstdCompressSync(code),
    zip: Buffer.concat([Buffer.from('PK\x03\x04'), Buffer.alloc(26), deflateRawSync(code)]),
    rdb: Buffer.concat([length, deflateSync('first'), length, deflateSync(` ${code}`)]),
  }
  for (const [name, bytes] of Object.entries(archives)) {
    const path = join(ctx.tmp(), name)
    writeFileSync(path, bytes)
    assert.equal(mentionedInFile(path, ['REF_BUILD', 'OTHER']), ['REF_BUILD'], name)
  }
})

t("[VAR-14] only a library may mention a service's token, and only opened files count", (ctx) => {
  const { own, library, verdictOn } = verdictBench(ctx, 'getenv("HF_TOKEN")')
  const secret = { secrets: ['HF_TOKEN'], dialect: 'pbs' } as const
  const token = { ...secret, tokens: ['HF_TOKEN'] }
  assert.match(verdictOn(own, token)!, "add '#PBS -v HF_TOKEN'; if the job does not need it, make")
  assert.match(verdictOn(library, secret)!, `HF_TOKEN, which ${library} mentions`)
  assert.equal(
    [verdictOn(library, token), verdictOn(own, secret, 'examined')],
    [undefined, undefined],
  )
})

t('[VAR-14] the next job gets the variables that a sent file mentions, and no others', (ctx) => {
  const { library, unsent, verdictOn, needed } = verdictBench(ctx, 'ref_build, cutoff_mode')
  const others = ['REF_BUILD', 'OTHER', 'CUTOFF_MODE']
  assert.match(verdictOn(unsent, { others })!, "add '#GRID --env REF_BUILD'")
  assert.equal(needed(), [])
  assert.match(verdictOn(library, { others })!, 'the next job of this script gets it')
  assert.equal(needed(), ['REF_BUILD', 'CUTOFF_MODE'])
})

t('[VAR-14] a file that cannot be searched may mention any variable', (ctx) => {
  const { own, unsent, verdictOn } = verdictBench(ctx, '')
  const others = ['REF_BUILD']
  for (const path of [own, unsent]) rmSync(path)
  assert.match(verdictOn(own, { others })!, `${own} cannot be searched`)
  assert.equal(verdictOn(own, { others, searched: [own] }), undefined)
  // The task has created this one.
  assert.equal(verdictOn(unsent, { others }), undefined)
  symlinkSync(unsent, unsent)
  assert.match(verdictOn(unsent, { others })!, 'cannot be searched')
})

t(
  '[VAR-14] a program of the system stands for its libraries, whose common words are no secrets',
  (ctx) => {
    const { verdictOn } = verdictBench(ctx, '')
    const [libc] = readFileSync('/proc/self/maps', 'utf8').match(/\/\S+\/libc\.so\S+/)!
    assert.equal(verdictOn(libc, { secrets: ['TOKEN', 'PASSWORD', 'SECRET', 'KEY'] }), undefined)
    assert.match(
      verdictOn('/usr/bin/wc', { others: ['REF_BUILD', 'LOCPATH'] })!,
      'variable LOCPATH',
    )
  },
)

t("[VAR-14] a common word in the system's files is no variable", (ctx) => {
  const { verdictOn } = verdictBench(ctx, '')
  assert.equal(verdictOn('/usr/include/unistd.h', { others: ['SLEEP'] }), undefined)
  assert.match(verdictOn('/usr/include/unistd.h', { others: ['STDIN_FILENO'] })!, 'STDIN_FILENO')
})

/** Writes a zip file with one member, after `paddingBytes` of other content. */
function writeZip(path: string, name: string, content: string | Buffer, paddingBytes = 0): Buffer {
  const entry = Buffer.concat([
    Buffer.from('PK\x03\x04'),
    Buffer.alloc(26),
    deflateRawSync(content),
  ])
  const list = Buffer.from(`PK\x01\x02${'\0'.repeat(42)}${name}`)
  const end = Buffer.from(`PK\x05\x06${'\0'.repeat(18)}`)
  end.writeUInt32LE(list.length, 12)
  const bytes = Buffer.concat([entry, list, end])
  writeFileSync(path, '')
  truncateSync(path, paddingBytes)
  appendFileSync(path, bytes)
  return bytes
}

t('[VAR-14] a large archive is searched if it has code, and is never skipped then', (ctx) => {
  const { own, verdictOn, context } = verdictBench(ctx, '')
  const code = 'x = 1\n'.repeat(50) + 'getenv("REF_BUILD")'
  const others = ['REF_BUILD']
  const inner = writeZip(own, 'Main.class', code, 9 * 2 ** 20)
  assert.match(verdictOn(own, { others })!, 'lacked the variable REF_BUILD')
  writeZip(own, 'lib/inner.jar', inner, 9 * 2 ** 20)
  assert.match(verdictOn(own, { others })!, 'lacked the variable REF_BUILD')
  writeZip(own, 'weights.npy', code, 2 ** 30)
  assert.equal(verdictOn(own, { others }), undefined)
  writeZip(own, 'Main.class', '', 2 ** 30)
  assert.match(verdictOn(own, { others })!, 'cannot be searched')
  const layer = { path: own, key: '1', names: ['run.py'] } as unknown as ListedLayer
  assert.throws(() => mentionedInLayer(context.terminal, layer, others), /too large to search/)
})

t("[SUPPLY-10] Toil's copy of the variables does not count as their use", (ctx) => {
  const { library, verdictOn } = verdictBench(ctx, 'DB_PASSWORD')
  const path = join(dirname(library), 'files/shared/environment.pickle')
  cpSync(library, path)
  const secrets = ['DB_PASSWORD']
  assert.match(verdictOn(library, { secrets })!, 'DB_PASSWORD')
  assert.equal(verdictOn(path, { secrets }), undefined)
})

t("[VAR-14] a program that mentions a prolog's variable must run at the home", (ctx) => {
  const { library, verdictOn, needed } = verdictBench(ctx, 'getenv("APP_PRECISION") # from scratch')
  const added = { site: 'a.example', names: ['SCRATCH', 'APP_PRECISION'] }
  const searched = [dirname(library)]
  assert.match(verdictOn(library, { added, searched })!, 'export APP_PRECISION in the script')
  assert.equal(needed(), [])
  assert.equal(verdictOn(library, { added }, 'opened', 'a.example'), undefined)
})

t("[VAR-14] a run without its user's TMPDIR may only use files there that it removes", (ctx) => {
  const { own, library, verdictOn } = verdictBench(ctx, 'getenv("TMPDIR")')
  const lack = { temporary: '/scratch/ada/tmp' }
  assert.match(verdictOn('/tmp/out', lack, 'written')!, 'left the file /tmp/out')
  assert.match(verdictOn(own, lack)!, `${own} mentions that variable`)
  assert.equal(verdictOn('/tmp/out', lack, ['written', 'deleted']), undefined)
  assert.equal([verdictOn(own, lack, 'written'), verdictOn(library, lack)], [undefined, undefined])
})

t('[VAR-14] the start of a tar archive is searched, whatever its size and compression', (ctx) => {
  const cwd = ctx.tmp()
  const script = `echo 'getenv("SIMKIND")' >run.py; truncate -s 70M data
    tar cJf small.tar.xz run.py; tar cf large.tar run.py data`
  execFileSync('sh', ['-ec', script], { cwd })
  for (const name of ['small.tar.xz', 'large.tar'])
    assert.equal(mentionedInFile(join(cwd, name), ['SIMKIND', 'OTHER']), ['SIMKIND'], name)
})

t("[VAR-14] a run that looks for a file of its user's TMPDIR is invalid", (ctx) => {
  const { verdictOn } = verdictBench(ctx, '')
  const temporary = ctx.tmp()
  writeFileSync(join(temporary, 'cache.txt'), '')
  for (const [path, kind] of [
    ['/local/7/cache.txt', 'missing'],
    ['/tmp', 'listed'],
  ] as const)
    assert.match(verdictOn(path, { temporary }, kind)!, `did not find ${temporary}/cache.txt`)
  assert.equal(verdictOn('/tmp/other.txt', { temporary }, 'missing'), undefined)
})
