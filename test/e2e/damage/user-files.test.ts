// Damages each file of a user's state in turn, follows the printed advice, and expects the results of
// the job that was open, and of the next one.

import { cpSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { assert, eventually, suite } from '../../harness.ts'
import { follow, place } from '../batch-place.ts'
import { settled } from '../federation.ts'
import { allVerify, openPair } from '../pair.ts'
import { endProcess, program } from '../site.ts'
import { assertCovered, fileLike, followFileAdvice, harms } from './advice.ts'

const t = suite("damaged files of a user's state")

const state = '.local/state/gridnode'
const none = ['', '', '']
/** The remedies for a flipped bit, an empty file and a missing one, as regular expressions. */
const cases: Record<string, readonly string[]> = {
  [`${state}/batch/open/*`]: ['fetch', 'fetch', 'fetch'],
  [`${state}/batch/sent/*`]: ['fetch', 'fetch', 'fetch'],
  [`${state}/batch/numbers/*`]: none,
  [`${state}/batch/scans/*`]: none,
  [`${state}/batch/late/*`]: none,
  [`${state}/batch/append/*/*`]: none,
  [`${state}/batch/whole/*`]: none,
  [`${state}/batch/undo/*/*`]: ['rm', 'rm', ''],
  [`${state}/batch/handlings/*`]: none,
  [`${state}/batch/misses/*`]: none,
  [`${state}/batch/committed`]: none,
  [`${state}/batch/agents/*`]: none,
  [`${state}/submissions/*`]: none,
  [`${state}/format-*`]: none,
  '.config/gridnode/user.key': ['|rm', 'rm', ''],
}

/** Locks, which `cli/base` tests, and caches, whose entries are verified or versioned. */
const withoutCase = [`${state}/batch/{helpers,lock-*}/**`, `${state}/batch/parts/*`, '.cache/**']

/** The agent and the command server, which have the records in memory. */
function helpersOf(home: string): number[] {
  return readdirSync('/proc').flatMap((pid) => {
    try {
      const isOurs = readFileSync(`/proc/${pid}/environ`, 'utf8').includes(`HOME=${home}\0`)
      return isOurs && /\0compat\0/.test(readFileSync(`/proc/${pid}/cmdline`, 'utf8')) ? +pid : []
    } catch {
      return []
    }
  })
}

t('the results of every job arrive, or a message says how to get them', async (ctx) => {
  const options = ['--scheduler', 'embedded', '--cores', '2']
  const { main, peer, folder } = await openPair(ctx, { peer: options, main: options })
  const user = place(folder, 'work', { node: main.directory, flavour: 'slurm' })
  const [home, result] = [user.env['HOME']!, join(user.directory, 'result')]
  const run = (...words: string[]) => follow(user, words)
  const atSite = { ...user, env: { ...user.env, GRIDNODE_DIR: main.directory } }
  const own = (...words: string[]) => follow(atSite, [program, ...words])
  const endHelpers = () =>
    eventually(() => helpersOf(home).map((pid) => endProcess(pid, 'SIGKILL')).length === 0)
  ctx.after(endHelpers)
  writeFileSync(join(user.directory, 'job.sh'), '#!/bin/sh\ncat data >result\n')
  let count = 0
  const submit = async (option: string, env = {}): Promise<string> => {
    writeFileSync(join(user.directory, 'data'), `${++count}\n`)
    const words = ['sbatch', '--parsable', option, '-o', 'log', '-M', peer.name, 'job.sh']
    const ran = await follow({ ...user, env: { ...user.env, ...env } }, words)
    assert.equal(ran.code, 0, ran.err)
    return /\d+/.exec(ran.out)![0]
  }
  /** Returns the remedy that a failure has advised. */
  const advised = async (...words: string[]): Promise<string> => {
    const { code, out, err } = await own(...words)
    const text = (out + err).replaceAll(/\s+/g, ' ')
    if (code === 0) return ''
    const job = /'gridnode fetch (\w+)'/.exec(text)?.[1]
    if (job === undefined) {
      const remedy = followFileAdvice(text)
      assert.ok(remedy && (await own(...words)).code === 0, text)
      return remedy!
    }
    const into = ctx.tmp()
    await follow({ ...user, directory: into }, [program, 'fetch', '--dir', main.directory, job])
    cpSync(fileLike(into, '**/result'), result)
    return 'fetch'
  }
  await submit('-W')
  let earlier = await submit('-W')
  for (const [pattern, expected] of Object.entries(cases)) {
    for (const [at, [name, harm]] of Object.entries(harms).entries()) {
      const what = `${pattern}, ${name}`
      await endHelpers()
      // The files of a held job are listed again when it is released.
      const isHeld = /late|scans/.test(pattern)
      const job = await (isHeld
        ? submit('-H')
        : submit('--requeue', { GRIDNODE_BATCH_HELPER: 'off' }))
      await endHelpers()
      assertCovered(home, [...Object.keys(cases), ...withoutCase])
      harm(fileLike(home, pattern))
      const remedies = [
        isHeld ? await advised('release', job) : '',
        await advised('wait', job),
        await advised('job', 'restore', '--list', earlier),
        await advised('why', job),
        pattern.endsWith('.key') ? await advised('submit', '--hold', 'job.sh') : '',
      ]
      assert.match(`${what}: ${remedies.join('')}`, new RegExp(`: (${expected[at]})$`))
      assert.equal(readFileSync(result, 'utf8'), `${count}\n`, what)
      earlier = await submit('-W')
      assert.equal(readFileSync(result, 'utf8'), `${count}\n`, what)
      assert.equal((await run('sacct')).code, 0, what)
    }
  }
  await settled({ sites: [main, peer] })
  await allVerify(folder, [main, peer])
})
