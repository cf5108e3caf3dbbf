// Tests file transfers between the current version and each released version, in both directions.
// The attributes file never reaches a user, and results beyond a limit fail once. Since version 3,
// links are preserved.
// group: all-releases

import {
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  symlinkSync,
  utimesSync,
  writeFileSync,
} from 'node:fs'
import { join } from 'node:path'
import { gridnodeAs, run } from '../e2e/command.ts'
import { ended } from '../e2e/federation.ts'
import { logOf } from '../e2e/jobs.ts'
import { program, type Site } from '../e2e/site.ts'
import { assert, eventually, suite } from '../harness.ts'
import { startFileServer } from '../real/data/file-server.ts'
import { allReleases } from './all-releases.ts'
import { bothWays, openPair } from './pair.ts'
import { allReleased, named, predates, since } from './versions.ts'

const t = suite('file transfers with released gridnode versions')

t(
  '[STAGE-9] [RUN-13] inputs and results transfer with each version as home and as host',
  async () => {
    const { withEach } = await allReleases()
    await withEach(allReleased, async (as) => {
      const { version, user, folder, earlier, today } = as
      const data = join(folder, 'data')
      mkdirSync(data)
      writeFileSync(join(data, 'in'), '1\n')
      const submit = async (home: Site, host: Site, line: string, options: readonly string[]) => {
        const script = join(folder, 'job.sh')
        writeFileSync(script, `#!/bin/sh\n#SBATCH -t 1 -o stdout -e stderr\n${line}\n`)
        const { out } = await gridnodeAs(
          home,
          ['submit', '--json', '--in', `${data}=.`, '--sites', host.name, ...options, script],
          as,
        )
        const { job } = JSON.parse(out) as { job: string }
        const detail = await ended(home, job)
        const results = join(folder, job)
        await gridnodeAs(home, ['fetch', job, results], as)
        return { detail, results, names: readdirSync(results).toSorted() }
      }

      const atEarlier = await submit(today, earlier, 'cp in out', [])
      assert.equal([atEarlier.detail.state, atEarlier.names], ['done', ['out', 'stderr', 'stdout']])
      const atToday = await submit(earlier, today, 'cp in out; ln -s /etc out2', ['--out', '**'])
      assert.equal(
        [atToday.detail.state, atToday.names],
        ['done', ['in', 'out', 'stderr', 'stdout']],
      )

      if (!predates(version, '3')) {
        symlinkSync('in', join(data, 'link'))
        for (const [home, host] of bothWays(as)) {
          const { results } = await submit(home, host, 'readlink link >out; ln -s out back', [])
          // `fetch` replaces a link with a copy.
          assert.equal(readFileSync(join(results, 'back'), 'utf8'), 'in\n')
        }
      }

      const large = await submit(earlier, today, 'echo hi; truncate -s 1G big', ['--out', 'big'])
      assert.match(large.detail.note, "results of 1 GiB exceed the host's limit of 100 MiB")
      assert.equal(readFileSync(join(large.results, 'stdout'), 'utf8'), 'hi\n')

      // [RUN-14] The earlier host starts from a checkpoint of the current host, even if it ignores
      // the patterns. Since version 3, it also keeps the earlier output.
      const script = `[ $GRIDNODE_SITE = ${today.name} ] || exec cat state; echo 7 >state; echo saved; exec sleep 600`
      const limits = ['-t', '5m', '--budget', '1000', '--mem', '64M']
      const options = ['-q', '--checkpoint', 'state', '--sites', today.name, ...limits]
      const job = (
        await gridnodeAs(today, ['submit', ...options, '--', 'sh', '-c', script], as)
      ).out.trim()
      await eventually(async () => (await logOf(today, job)) === 'saved\n', {
        what: 'the task saves its state',
      })
      await gridnodeAs(today, ['move', job, '--to', earlier.name], as)
      const output = predates(version, '3') ? '7\n' : 'saved\n7\n'
      assert.equal([(await ended(today, job)).state, await logOf(today, job)], ['done', output])

      // The earlier host returns no modes and does not join the streams.
      const work = join(folder, 'work')
      mkdirSync(work)
      writeFileSync(join(work, 'notes'), 'a\n', { mode: 0o600 })
      const env = {
        GRIDNODE_USER: user,
        GRIDNODE_USER_KEY: join(folder, user),
        GRIDNODE_BATCH_OPTIONS: `--budget=1000 --sites=${earlier.name}`,
        GRIDNODE_BATCH_HELPER: 'off',
        XDG_STATE_HOME: join(folder, 'state'),
      }
      const wrapped = 'echo 1; echo 2 >&2; echo b >>notes; exec sleep 600'
      const batch = (name: string, ...args: string[]) =>
        run(program, ['compat', '--dir', today.directory, '--as', `slurm/${name}`, '--', ...args], {
          env,
          cwd: work,
        })
      const waiting = batch('sbatch', '-W', '-t', '2', '-J', user, '-o', 'out', '--wrap', wrapped)
      const read = (name: string) =>
        existsSync(join(work, name)) && readFileSync(join(work, name), 'utf8')
      await eventually(() => read('out') === '1\n2\n', { what: 'the output file grows' })
      await batch('scancel', '-n', user)
      await waiting
      assert.equal([read('out'), read('notes')], ['1\n2\n', 'a\nb\n'])
      assert.equal(statSync(join(work, 'notes')).mode & 0o777, 0o600)
    })
  },
)

t(
  '[DATA-14] URLs that differ in their query or token are treated as different content',
  async (ctx) => {
    const directives = [
      'location = /get { rewrite ^ /$arg_file break; }',
      'location = /dated { etag off; rewrite ^ /$arg_file break; }',
      'location = /mine { if ($http_authorization ~ " (.)$") { set $own $1; } rewrite ^ /$own break; }',
    ]
    const { origin, root } = await startFileServer(ctx, { directives })
    for (const name of ['a', 'b']) {
      writeFileSync(join(root, name), name)
      utimesSync(join(root, name), 1e9, 1e9)
    }
    const site = ['--scheduler', 'embedded', '--cores', '1', '--set', `data.from=["${origin}"]`]
    const version = named('3')
    const { folder, earlier, today } = await openPair(ctx, version, { earlier: site, today: site })
    const env = { GRIDNODE_USER_KEY: join(folder, 'key'), TOKEN_A: 'a', TOKEN_B: 'b' }
    const contentOf = async (home: Site, host: Site, paths: readonly string[]): Promise<string> => {
      const inputs = paths.flatMap((path, at) => ['--in', `${origin}/${path},name=in${at}`])
      const options = ['-q', '-t', '1m', '--mem', '64M', '--sites', host.name, ...inputs]
      const words = ['submit', '--dir', home.directory, ...options, '--', 'sh', '-c', 'cat in*']
      const ran = await run(home.program, words, { env, cwd: folder })
      assert.equal(ran.code, 0, ran.err)
      await ended(home, ran.out.trim())
      return await logOf(home, ran.out.trim())
    }
    const pairOf = (names: string): string[] =>
      [...names].flatMap((name) => [
        `get?file=${name}`,
        `dated?file=${name}`,
        `mine,token=TOKEN_${name.toUpperCase()}`,
      ])
    for (const [home, host] of [
      [today, earlier],
      [earlier, today],
      [today, today],
    ] as const) {
      assert.equal(await contentOf(home, host, pairOf('ab')), 'aaabbb')
      assert.equal(await contentOf(home, host, pairOf('b')), 'bbb')
    }
    const many = Array.from({ length: 300 }, (_, at) => `get?file=b&part=${at}`)
    assert.equal(await contentOf(today, earlier, many), 'b'.repeat(300))
  },
)

t(
  '[ROOT-5] a home of version 3 or later can fetch a file that a job moved to its parent',
  async () => {
    const { withEach } = await allReleases()
    await withEach(since('3'), async ({ version, user, folder, earlier, today }) => {
      const cwd = join(folder, 'work')
      mkdirSync(cwd)
      writeFileSync(join(cwd, 'raw'), 'R\n')
      const env = {
        GRIDNODE_DIR: earlier.directory,
        GRIDNODE_USER: user,
        GRIDNODE_USER_KEY: join(folder, user),
        GRIDNODE_BATCH_OPTIONS: `--budget=1000 --sites=${today.name}`,
        GRIDNODE_BATCH_HELPER: 'off',
        XDG_STATE_HOME: join(folder, 'state'),
      }
      const wrapped = 'mv raw "$(echo xx | tr x .)"'
      const sbatch = 'compat --as slurm/sbatch -- -W -t 2 -J moved --wrap'.split(' ')
      const ran = await run(earlier.program, [...sbatch, wrapped], { env, cwd })
      // Since version 6, a job fails if some of its results are not copied back.
      assert.equal(ran.code, predates(version, '6') ? 0 : 79, ran.err)
      const fetched = await run(earlier.program, ['fetch', 'moved', 'got'], { env, cwd })
      assert.equal(fetched.code, 0, fetched.err)
      assert.equal(readFileSync(join(cwd, 'got/.gridnode-roots', folder, 'raw'), 'utf8'), 'R\n')
    })
  },
)

t(
  '[ROOT-6] a changed layer reaches its job, and results return, with version 4 or later as home and as host',
  async (ctx) => {
    const { withEach } = await allReleases()
    await withEach(since('4'), async (as) => {
      for (const [home, host] of bothWays(as)) {
        const HOME = ctx.tmp()
        const [cwd, data] = [join(HOME, 'job'), join(HOME, 'data')]
        for (const directory of [cwd, data]) mkdirSync(directory)
        writeFileSync(join(data, 'large'), Buffer.alloc(2 * 2 ** 20))
        const env = {
          HOME,
          GRIDNODE_USER: as.user,
          GRIDNODE_SHARE: `${data},readonly`,
          GRIDNODE_BATCH_OPTIONS: `--budget=1000 --sites ${host.name}`,
        }
        for (const name of ['first', 'second']) {
          rmSync(join(data, 'first'), { force: true })
          writeFileSync(join(data, name), '')
          const sbatch = ['compat', '--dir', home.directory, '--as', 'slurm/sbatch', '--', '-t1']
          const script = `ls ${data} >${name}.out; ls -A .gridnode-data/layers >>${name}.out`
          const { code, err } = await run(program, [...sbatch, '--wrap', script], { env, cwd })
          assert.equal(code, 0, err)
          // Only the background process can bring this file.
          await eventually(() => existsSync(join(cwd, `${name}.out`)), { unless: home.crash })
          const listed = readFileSync(join(cwd, `${name}.out`), 'utf8')
            .trim()
            .split('\n')
          assert.equal(listed, [name, 'large'].toSorted())
        }
      }
    })
  },
)

t('every version verifies the ledgers', async () => (await allReleases()).verify())
