// Runs jobs that take their home's system along. North has Debian 12 and Apptainer, south has
// Debian 13 and bubblewrap, and the third site has the embedded executor.

import { execFileSync } from 'node:child_process'
import { existsSync } from 'node:fs'
import type { JobSummary } from '../../../protocol/api/jobs.ts'
import { assert, eventually, type Context, type Suite } from '../../harness.ts'
import { apptainerPrefix } from '../../real/data/apptainer.ts'
import { openCampus, type Campus } from '../campus.ts'
import { softwarePrefix } from '../centers/software.ts'
import { inOneBatch } from '../native/batches.ts'
import { setUpOverflow } from '../overflow/overflow-site.ts'
import { homeFrom, runScript } from '../overflow/slurm-host.ts'
import { checkoutMount } from '../software.ts'

const releases = { north: 12, south: 13 } as const
type Center = keyof typeof releases
const token = 'q7Zp2Lx9Vb4Nc8Rt1Yw5Ke3H'

/** Only the home has overflow and a published system. */
export async function openSystems(ctx: Context, home: Center): Promise<Campus> {
  if (!existsSync(`${softwarePrefix}/south/root`))
    ctx.skip('needs test/campus/centers/install-software')
  const center = (id: Center) => ({
    ...homeFrom(releases[id] * 1_000, `MpiDefault=${id === 'north' ? 'pmi2' : 'none'}`),
    system: `${softwarePrefix}/${id}/root`,
    slurmPrefix: '/usr',
    modules: 'none' as const,
    set: { 'data.licensed_modules': '[]' },
  })
  const apptainer = apptainerPrefix(ctx)
  // The centers have Open MPI without its headers.
  const built = ctx.tmp()
  const source = `${import.meta.dirname}/../../fixtures/ordinary-jobs/mpi/sum.c`
  execFileSync('mpicc', [source, '-o', `${built}/open-sum`])
  const campus = await openCampus(ctx, {
    sites: {
      north: {
        ...center('north'),
        set: {
          ...center('north').set,
          'scheduler.bubblewrap': 'false',
          'scheduler.apptainer': '"userns"',
        },
        prepare: async (site) => {
          await site.user('root').run(`ln -s ${apptainer}/bin/apptainer /usr/local/bin`)
        },
      },
      south: { ...center('south'), rhel8: true },
      embedded: {},
    },
    mounts: {
      '/opt/built': built,
      '/opt/mpich': `${softwarePrefix}/mpich`,
      [apptainer]: apptainer,
    },
  })
  await campus.site(home).user('root').run(`set -e
      echo 'export MONITOR_TOKEN=${token}' >/etc/profile.d/monitor.sh
      printf '#!/bin/sh\\n. /etc/os-release; echo $VERSION_ID\\n' >/usr/local/bin/release
      mkdir /usr/local/sbin; echo 'ipmitool -P ${token}' >/usr/local/sbin/power
      chmod 755 /usr/local/bin/release; mkdir -p ~ada/mpi; cd ~ada/mpi; cp -r /opt/mpich/lib .
      cc -I /opt/mpich/include ${checkoutMount}/test/fixtures/ordinary-jobs/mpi/sum.c -o sum \\
        -L lib -lmpich -Wl,--disable-new-dtags,-rpath,"$PWD/lib"
      install /opt/built/open-sum /usr/local/bin
      chown -R ada: .`)
  await setUpOverflow(campus.site(home), { skipsSelfTest: true })
  // South's env has the limits of RHEL 8.
  const chosen = ['local/bin', 'bin/env', 'libexec'].map((path) => `--include /usr/${path}`)
  await campus
    .site(home)
    .user('gridnode')
    .run(`gridnode admin publish-system ${chosen.join(' ')}`)
  return campus
}

export function testSystemAt(
  t: Suite,
  campus: () => Campus,
  from: Center,
  hosts: readonly (Center | 'embedded')[],
): void {
  const together = inOneBatch(t)
  for (const to of hosts) {
    const release = releases[from]
    const run = async (cwd: string, script: string): Promise<string> => {
      const [home, host] = [campus().site(from), campus().site(to)]
      const { out, comment } = await runScript({ home, host, way: 'overflow', cwd }, script)
      assert.ok(comment.startsWith(`gridnode: ran at ${to}`), comment + out)
      return out
    }

    together(
      `[SYSTEM-5] ${from} to ${to}: the script, mpirun and exec have the home's system`,
      async () => {
        const script =
          '#SBATCH -n 2\necho $(release) $GRIDNODE_SITE\nmpirun --oversubscribe open-sum 1000'
        assert.equal(
          await run(to, script),
          `${release} ${to}.example\n2 ranks on 1 nodes: 500500\n`,
        )
        const ada = campus().site(from).user('ada')
        ada.write(`${to}/${to}.sh`, `#!/bin/sh\n#GRID --sites ${to}.example\nsleep 300\n`)
        const id = await ada.run(`cd ${to}; sbatch --parsable -p grid -t 5 --mem 500M ${to}.sh`)
        const { job } = await eventually(async () =>
          (await campus().site(from).client.get<JobSummary[]>('/v1/jobs')).find(
            ({ name, tasks }) => name === `${to}.sh` && tasks.running === 1,
          ),
        )
        assert.equal(
          (await eventually(() => ada.run(`gridnode exec ${job} -- release`))).trim(),
          `${release}`,
        )
        await ada.run(`scancel ${id}`)
      },
    )

    if (to === 'embedded') continue
    together(
      `[SYSTEM-6] [VAR-11] ${from} to ${to}: steps have it too, with the home's MpiDefault`,
      async () => {
        const script = `#SBATCH -N 2 --ntasks-per-node 2
export UCX_TLS=tcp,self LD_LIBRARY_PATH=$PWD/lib
scontrol show hostnames
show() { echo $(release) $LD_LIBRARY_PATH \${PMI_FD:-none} | sed 's/ [0-9]*$/ pmi2/'; }; export -f show
/usr/bin/srun bash -c show | uniq
srun -n 2 --export=LD_LIBRARY_PATH /usr/bin/printenv LD_LIBRARY_PATH | uniq
srun --mpi=pmi2 sh -c 'readlink /proc/self/ns/user >&2; exec ./sum 1000' 2>namespaces
sort -u namespaces | wc -l`
        const [lib, plugin] = ['/home/ada/mpi/lib', from === 'north' ? 'pmi2' : 'none']
        assert.equal(
          await run('mpi', script),
          `n1\nn2\n${release} ${lib} ${plugin}\n${lib}\n4 ranks on 2 nodes: 500500\n2\n`,
        )
      },
    )
  }
}
