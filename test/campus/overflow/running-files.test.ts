// Tests that the files of a cancelled forwarded job do not disturb those of a later job at its home.
// group: overflow-service

import { assert, eventually } from '../../harness.ts'
import { plainGroup as group } from './groups.ts'
import { jobShows } from './queue-view.ts'

const t = group.suite('campus: files of a forwarded job')

function inDirectory(name: string) {
  const user = group.home().user('ada')
  const run = async (line: string) =>
    (await user.run(`mkdir -p ${name}; cd ${name}; ${line}`)).trim()
  const shows = (id: string, expected: RegExp) =>
    jobShows(group.home(), id, expected, ['State', 'Comment'])
  return { run, shows }
}

t.alone('[EARLY-4] a cancelled run leaves the results of the next one alone', async () => {
  const { run, shows } = inDirectory('rerun')
  const ada = group.home().user('ada')
  const script = `echo done >state; echo row >>table
    while [ -n "$GRIDNODE_SITE" ]; do date >progress; sleep 1; done`
  await run('echo start >state; echo head >table')
  const first = await run(`sbatch --parsable -p grid -t 10 --mem 100 -o out --wrap '${script}'`)
  const [, directory] = await shows(first, /^RUNNING .*; files now in (\S+)$/)
  await eventually(() => ada.read(`${directory}/state`) === 'done\n')
  assert.equal(await run('cat state table; ls'), 'start\nhead\nout\nstate\ntable')

  const host = group.host()
  await host.stop()
  await run(`scancel ${first}`)
  await shows(first, /^CANCELLED/)
  await run(`sbatch -W -p main -t 10 --mem 100 -o again --wrap '${script}'`)
  await host.start()
  await eventually(() => ada.read('rerun/out').includes('were not copied back'))
  assert.equal(await run('cat state table'), 'done\nhead\nrow')
  await eventually(() => !ada.exists(directory!))
})
