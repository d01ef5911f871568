// SPDX-License-Identifier: MIT
// The job that recipes.bats puts into worker.mjs. After an abort, its promise never settles.
import { spawn } from 'node:child_process';

function ship(job, signal) {
	const child = spawn('ship', [job], { stdio: 'inherit', detached: true });
	signal.addEventListener('abort', () => child.exitCode === null && process.kill(-child.pid));
	return new Promise((resolve, reject) => child.on('exit', (status) => {
		if (status === 0) resolve();
		else if (status !== null) reject(Error(`status ${status}`));
	}));
}
