// Tests that the large read-only inputs of Slurm's own jobs reach a cluster whose tasks have a job account.
// group: overflow-to-slurm

import { assert, eventually } from '../../harness.ts'
import { slurmGroup as group } from './groups.ts'
import { jobShows } from './queue-view.ts'

const t = group.suite('campus: read-only data of forwarded jobs')

const run = (line: string) => group.home().user('ada').run(`mkdir -p job; cd job; ${line}`)

async function submit(script: string, expected: RegExp): Promise<string> {
  const id = (await run(`sbatch --parsable -p grid -t 10 --mem 100 --wrap '${script}'`)).trim()
  await jobShows(group.home(), id, expected)
  return id
}

t.waiting(
  '[ROOT-7] [ROOT-8] a job gets a data set from its host, and other data from its home',
  async () => {
    for (const [name, path] of [
      ['slurm', '/srv/db/blast'],
      ['south', '/data/mirror'],
    ] as const) {
      const site = group.campus().site(name)
      await site.user('root').run(`mkdir -p ${path}; echo ${name} >${path}/nt`)
      const section = `[dataset.blast]\npath = "${path}"\nversion = "5"\nmirrored = true`
      await site
        .user('gridnode')
        .run(`echo '${section}' >>/srv/gridnode/gridnode.toml; gridnode admin reload`)
    }
    const root = group.home().user('root')
    await root.run('cd /srv/db; echo nr >blast/nr; mkdir ref; truncate -s 20M ref/genome')
    await eventually(() => run(`gridnode offers ${group.host().name} | grep blast`))
    const id = await submit(
      'cat /srv/db/blast/nt; ls /srv/db/ref; wc -c </srv/db/ref/genome',
      /^COMPLETED .*ran at/,
    )
    assert.equal(await run(`xargs <slurm-${id}.out`), 'south genome 20971520\n')
    const outputOf = async (script: string) =>
      run(`cat slurm-${await submit(script, /^COMPLETED .*ran at/)}.out`)
    const inode = await outputOf('stat -c %i /srv/db/ref/genome')
    await run('cp -p /srv/db/ref/genome .')
    assert.equal(await outputOf('stat -c %i genome'), inode)
    const copies =
      'cp /srv/db/ref/genome . && cp /srv/db/ref/genome new && echo >>new && wc -c <new'
    assert.equal(await outputOf(copies), '20971521\n')
    await submit('cat /srv/db/blast/nr; true', /^COMPLETED main .*blast\/nr/)
  },
)
