// Tests that real programs cannot distinguish stubs from their files, which are the oracle. The test
// answers the recorder's requests in place of the daemon.

import { execFileSync } from 'node:child_process'
import * as fs from 'node:fs'
import { dirname } from 'node:path'
import { gzipSync } from 'node:zlib'
import { stubFiles, supplyName, wantedName, withStubs } from '../../../node/host/data/stubs.ts'
import { offeredFilesOf, openSelection } from '../../../node/host/supply/similar-files.ts'
import type { JobDocument } from '../../../protocol/rules/jobs/job.ts'
import type { ManifestFile } from '../../../protocol/rules/jobs/manifest.ts'
import { assert, eventually, suite, type Context } from '../../harness.ts'
import { start, withMounts } from './recorded-task.ts'

const t = suite('stubs of inputs')

const text = 'b\na\n'.repeat(5_000)
const inputs: Record<string, readonly [mode: number, content: string | Buffer]> = {
  f: [0o644, text],
  g: [0o640, `g${text}`],
  large: [0o644, text.repeat(200)],
  'z.gz': [0o664, gzipSync(text)],
  shell: [0o755, fs.readFileSync('/bin/dash')],
  tool: [0o755, '#!./shell\necho tool\n'],
  'd/read only': [0o444, text],
  'd/e/h': [0o644, 'h\n'],
  'private/key': [0o600, 'made-up\n'],
}
const document = { check: ['required'], seen_at: '/srv' } as unknown as JobDocument
const time = { modifiedEpochUs: 1_500_000_000_012_345, modifiedExtraNs: 678 }
const files = Object.entries(inputs).map(([path, [mode, { length }]]): ManifestFile => {
  const file = { path, mode, executable: 0, sizeBytes: length, chunks: [], ...time } as const
  return path === 'private/key'
    ? { ...file, sizeBytes: 0, withheldBytes: length }
    : { ...file, offeredBy: 1 }
})

async function stage(ctx: Context, script: string, { isPlain = false, seconds = 300 } = {}) {
  const from = ctx.tmp()
  const stubs = withStubs({ files, directories: [] }, { document, isLocal: false })
  const put = (path: string, content: string | Buffer, mode = 0o644) => {
    fs.mkdirSync(dirname(`${from}/${path}`), { recursive: true })
    fs.writeFileSync(`${from}/${path}`, content)
    fs.chmodSync(`${from}/${path}`, mode)
  }
  for (const { path, mode } of isPlain ? files : stubs.files)
    put(path, isPlain ? inputs[path]![1] : '', mode)
  for (const [name, list] of isPlain ? [] : stubFiles(stubs, { recordsLookups: true }))
    put(`.gridnode/${name}`, list.replaceAll(/(^|\0)300 /g, `$1${seconds} `))
  const prepare = `find ${from} -exec touch -d @1500000000.012345678 {} +; cp -a ${from}/. .`
  // Root could write to a file of any mode.
  const asUser = withMounts(ctx, `${prepare}; set -- unshare --map-user=54321 "$@"`)
  return start(ctx, `exec 2>&1; ${script}`, {
    within: asUser,
    files: { '.gridnode-order': '$PWD\0' },
  })
}

/** Returns the requested paths once the task has ended. */
async function serve({ cwd, child }: Awaited<ReturnType<typeof stage>>): Promise<string[]> {
  const [served, own] = [new Set<string>(), `${cwd}/.gridnode`]
  await eventually(() => {
    const wanted = fs.existsSync(`${own}/${wantedName}`) && fs.readFileSync(`${own}/${wantedName}`)
    const paths = (wanted || '').toString().split('\0').slice(1, -1)
    const open = paths.filter((path) => !served.has(path))
    if (open.length > 0 && !fs.existsSync(`${own}/${supplyName}`)) {
      const parts = open.flatMap((path) => [
        `${inputs[path]![1].length} ${path}\0`,
        inputs[path]![1],
      ])
      fs.writeFileSync(`${own}/new`, Buffer.concat(parts.map((one) => Buffer.from(one))))
      fs.renameSync(`${own}/new`, `${own}/${supplyName}`)
      for (const path of open) served.add(path)
    }
    return child.exitCode !== null || child.signalCode !== null
  })
  return [...served].toSorted()
}

/** The files that have their content, without the times that the script has set. */
const filled = (cwd: string): string[] =>
  execFileSync(
    'find',
    [
      '-name',
      '.gridnode',
      '-prune',
      '-o',
      '-type',
      'f',
      '!',
      '-perm',
      '-1000',
      '-exec',
      'sh',
      '-c',
      'for f; do echo "$(cksum "$f") $(stat -c "%a %h %.9Y" "$f" | sed "s/ 1[6-9].*//")"; done',
      'sh',
      '{}',
      '+',
    ],
    { cwd, encoding: 'utf8' },
  )
    .split('\n')
    .filter((line) => line !== '' && !line.includes('.gridnode-order'))

const python = (code: string): string => `python3 -Sc 'import os; ${code}'`
for (const [script, expected] of [
  ['ls -lR d private; ls -l f large; stat -c "%s %a %y" g; test -s f; find -size +1M; du -b g', ''],
  [python('print([os.stat(p)[6:9:2] + (os.stat(p).st_mode,) for p in ("f", "private/key")])'), ''],
  ['rm f private/key; echo new >g; echo x >n; mv n large; ls', ''],
  ['echo new >private/key; cat private/key; : >f; wc -c f', ''],
  [python('os.truncate("f", 0); os.truncate("g", 3); print(open("g").read())'), 'g'],
  ['echo no >"d/read only" || wc -c "d/read only"', 'd/read only'],
  ['sort -u f; zcat z.gz | cksum; cksum large; stat -c "%a %y %z" f', 'f,large,z.gz'],
  ['./tool', 'shell,tool'],
  ['echo end >>f; tail -n2 f; echo c 1<>g; head -n3 g', 'f,g'],
  ['mv f f2; ln g g2; cat f2 g2 | cksum', 'f,g'],
  ['mv d d2; cat d2/e/h', 'd/e/h,d/read only'],
  ['chmod 600 f; touch -h -d @1400000000 g; stat -c "%a %s %Y" f g', 'f,g'],
  ['tar --owner 0 -cf - d/e/h f | cksum; cp -p g copy; cmp g copy', 'd/e/h,f,g'],
  ['ln -s f link; cat link /proc/self/cwd/g | cksum', 'f,g'],
  ['for i in 1 2 3 4 5 6 7 8; do cksum <large & done; wait', 'large'],
] as const) {
  t(`[SUPPLY-2] [SUPPLY-3] ${script}`, async (ctx) => {
    const [plain, task] = [await stage(ctx, script, { isPlain: true }), await stage(ctx, script)]
    assert.equal((await serve(task)).join(), expected)
    assert.equal([await task.code, await task.out], [await plain.code, await plain.out])
    const originals = filled(plain.cwd)
    assert.equal(
      filled(task.cwd).filter((line) => !originals.includes(line)),
      [],
    )
    const kinds = /^(?!moved)/
    assert.equal((await task.lines(kinds)).toSorted(), (await plain.lines(kinds)).toSorted())
  })
}

t('[SUPPLY-3] a task stops before it sees that a private file has no content', async (ctx) => {
  for (const use of ['cat private/key', 'mv private other', 'chmod 400 private/key']) {
    const task = await stage(ctx, `${use}; echo continued`)
    assert.equal(await serve(task), [], use)
    assert.equal([await task.code, await task.out], ['SIGKILL', ''])
    assert.equal(await task.lines(/withheld/), ['withheld /job/private/key'])
  }
})

t('[SUPPLY-3] a wait that ends without the file makes the run invalid', async (ctx) => {
  for (const [script, seconds, code] of [
    ['cat f', 1, 'SIGKILL'],
    ['cat f & until grep -q f .gridnode/record-wanted; do :; done; kill $!; wait', 300, 0],
  ] as const) {
    const task = await stage(ctx, script, { seconds })
    assert.equal([await task.code, await task.out], [code, ''])
    const faults = (await task.entries()).filter(({ kind }) => kind === 'faulted')
    assert.equal(faults, [{ kind: 'faulted', path: `/110${task.cwd}/f` }])
  }
})

t('[SUPPLY-4] after 16 files of one kind, a task gets those below their directory', () => {
  const file = (path: string, more = {}) => ({ ...files[0]!, path, ...more })
  const numbered = (prefix: string, suffix: string) =>
    Array.from({ length: 20 }, (_, at) => `${prefix}${at}${suffix}`)
  const [data, objects] = [numbered('data/a/', '.csv'), numbered('.git/objects/', '')]
  const parts = numbered('part', '')
  const others = [
    file('NOTES'),
    file('.old2'),
    file('data/a/deep/like.csv'),
    file('data/a/notes.txt'),
    file('data/a/mode.csv', { mode: 0o640 }),
    file('data/a/owner.csv', { offeredBy: 2 }),
    file('data/a/large.csv', { sizeBytes: 2 ** 21 }),
    file('data/a/named.csv', { offeredBy: undefined }),
    file('data/b/1.csv'),
    file('data/b/2.csv'),
    file('above.csv'),
  ]
  const all = [...[...data, ...objects, ...parts].map((path) => file(path)), ...others]
  const selection = openSelection(offeredFilesOf({ files: all, directories: [] }))
  const request = (path: string) => {
    const selected = selection.select([path])
    selection.noteSupplied(selected)
    return selected.map((one) => one.path)
  }
  for (const path of [...data.slice(0, 16), 'data/a/notes.txt', ...objects])
    assert.equal(request(path), [path])
  assert.equal(request(data[16]!), [...data.slice(16), 'data/a/deep/like.csv'])
  assert.equal(request('data/b/1.csv'), ['data/b/1.csv', 'data/b/2.csv'])
  assert.equal(request('data/a/named.csv'), [])
  assert.equal(parts.slice(0, 17).map(request).at(-1), parts.slice(16))
})

t('[SUPPLY-5] filling a stub that an untraced process has written is reported', async (ctx) => {
  const task = await stage(ctx, 'echo >ready; until [ -e written ]; do :; done; cat f >/dev/null')
  await eventually(() => fs.existsSync(`${task.cwd}/ready`))
  for (const name of ['f', 'written']) fs.writeFileSync(`${task.cwd}/${name}`, 'new\n')
  await serve(task)
  assert.ok((await task.entries()).some(({ kind }) => kind === 'incomplete'))
})

t('[SUPPLY-2] the wrapper of a launcher may read the list of stubs', async (ctx) => {
  const task = await stage(ctx, 'test -s .gridnode/record-stubs && wc -c <.gridnode/record-stubs')
  assert.equal(await serve(task), [])
  const kinds = (await task.entries()).map(({ kind }) => kind)
  assert.equal([task.child.exitCode, kinds.includes('incomplete')], [0, false])
})
