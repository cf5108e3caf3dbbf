// Lets the files of a group share one campus with overflow. Most of a case's time is spent waiting for
// Slurm's timers, so independent cases overlap, also across files.

import {
  eventually,
  isSelected,
  sharedFixture,
  suite,
  type Body,
  type Context,
} from '../../harness.ts'
import type { Campus, CampusSite } from '../campus.ts'
import type { OverflowSite } from './overflow-site.ts'

interface Opened {
  readonly campus: Campus
  readonly overflow: OverflowSite
}

export interface SharedSuite {
  /** Runs with an empty queue and no other case. It must undo its changes to the sites. */
  alone(name: string, body: Body): void
  /** Overlaps with other cases. It needs its own directory, and its own user to disturb an agent. */
  together(name: string, body: () => Promise<void>): void
  /** As `together`, for a case that waits a minute or more. It starts first. */
  waiting(name: string, body: () => Promise<void>): void
}

/** The sites exist only while a case runs. */
export interface SharedCampus {
  suite(name: string): SharedSuite
  campus(): Campus
  overflow(): OverflowSite
  home(): CampusSite
  host(): CampusSite
}

/** Excludes the `waiting` cases. */
const overlapMax = 6

/** The first site is the home, and the second the host. */
export function shareCampus(open: (ctx: Context) => Promise<Opened>): SharedCampus {
  let opened: Opened
  const fixture = sharedFixture(async (ctx) => (opened = await open(ctx)))
  const queued: (() => Promise<void>)[] = []
  const waiting: typeof queued = []
  let overlapping: Promise<unknown> | undefined

  async function runQueued(): Promise<void> {
    for (let next = queued.shift(); next; next = queued.shift()) await next()
  }

  function openSuite(title: string): SharedSuite {
    const t = suite(title)
    t.before(() => fixture())
    const addTo = (list: typeof queued) => (name: string, body: () => Promise<void>) => {
      const { promise, resolve, reject } = Promise.withResolvers<void>()
      // A failure is reported when its own test has its turn.
      promise.catch(() => undefined)
      if (isSelected(title, name)) list.push(() => body().then(resolve, reject))
      t(name, () => {
        overlapping ??= Promise.all([
          ...waiting.map((start) => start()),
          ...Array.from({ length: overlapMax }, runQueued),
        ])
        return promise
      })
    }
    return {
      together: addTo(queued),
      waiting: addTo(waiting),
      alone(name, body) {
        t(name, async (ctx) => {
          await overlapping
          await clearQueue(opened.campus.sites[0]!)
          ctx.after(() => clearQueue(opened.campus.sites[0]!))
          await body(ctx)
        })
      },
    }
  }

  return {
    suite: openSuite,
    campus: () => opened.campus,
    overflow: () => opened.overflow,
    home: () => opened.campus.sites[0]!,
    host: () => opened.campus.sites[1]!,
  }
}

async function clearQueue(site: CampusSite): Promise<void> {
  const clear = 'scancel -Q -t pending; scancel -Q -t running; squeue -h'
  await eventually(async () => (await site.user('root').run(clear)) === '', {
    what: 'the queue is empty',
  })
}

/** Sets a key of the daemon to a TOML value, until the test ends or calls the returned function. */
export async function configure(
  ctx: Context,
  site: CampusSite,
  key: string,
  value: string,
): Promise<() => Promise<unknown>> {
  const [admin, file] = [site.user('gridnode'), '/srv/gridnode/gridnode.toml']
  const load = (input: string) => admin.run(`cat >${file} && gridnode admin reload`, { input })
  const [before, [section, name]] = [admin.read(file), key.split('.')]
  const heading = `\n[${section}]\n`
  const others = before.replace(new RegExp(`^${name} =.*\n`, 'm'), '')
  const text = others.includes(heading) ? others : others + heading
  ctx.after(() => load(before))
  await load(text.replace(heading, `${heading}${name} = ${value}\n`))
  return () => load(before)
}
