// Installs and removes the systemd unit of `gridnode overflow serve`.

import { existsSync, rmSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { codeOf, Failure, messageOf } from '../../system/failure.ts'
import { overflowPaths, type OverflowSettings } from '../settings.ts'
import { updateFile } from './root-files.ts'
import { outputOf } from './slurm-programs.ts'

export const unitName = 'gridnode-overflow.service'
/** The running service holds this lock. */
export const serviceLock = join(overflowPaths.run, 'serve.lock')

const unitPath = `/etc/systemd/system/${unitName}`

export function hasSystemd(): boolean {
  return existsSync('/run/systemd/system')
}

/** Also starts the service if systemd runs. Returns whether the unit has changed. */
export async function installUnit(settings: OverflowSettings): Promise<boolean> {
  const isChanged = updateFile(unitPath, unitText(settings))
  if (hasSystemd()) {
    await outputOf(settings, 'systemctl', 'daemon-reload')
    await outputOf(settings, 'systemctl', 'enable', unitName)
    await outputOf(settings, 'systemctl', isChanged ? 'restart' : 'start', unitName)
  }
  return isChanged
}

export async function removeUnit(settings: OverflowSettings): Promise<void> {
  if (!existsSync(unitPath)) return
  if (hasSystemd()) await outputOf(settings, 'systemctl', 'disable', '--now', unitName)
  rmSync(unitPath)
  if (hasSystemd()) await outputOf(settings, 'systemctl', 'daemon-reload')
}

/** Adds what a failed setup or removal has left on this machine. */
export function unfinished(error: unknown, ...advice: readonly string[]): Failure {
  const left = [dirname(overflowPaths.settings), overflowPaths.state, unitPath].filter(existsSync)
  const lines = [messageOf(error), `Still installed: ${left.join(', ')}`, ...advice]
  return new Failure(codeOf(error), lines.join('\n'))
}

function unitText({ launcher }: OverflowSettings): string {
  return `# Written by 'gridnode overflow setup'. Make changes with 'systemctl edit ${unitName}'.

[Unit]
Description=gridnode proxy nodes for Slurm
Wants=network-online.target
After=network-online.target remote-fs.target autofs.service nss-user-lookup.target
After=munge.service sackd.service slurmctld.service slurmd.service gridnode.service
StartLimitIntervalSec=0

[Service]
ExecStart=${JSON.stringify(launcher).replaceAll('%', '%%')} overflow serve
Restart=on-failure
RestartSec=2
# Proxies and the users' agents keep running across a restart.
KillMode=process
OOMPolicy=continue
TasksMax=infinity
LimitNOFILE=65536

[Install]
WantedBy=multi-user.target
`
}
