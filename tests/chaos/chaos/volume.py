"""`Volume`: a node's own ext4 file system on a loop device, whose power can be cut. It needs root."""

import fcntl
import os
import struct
import subprocess
from pathlib import Path

# The image is sparse. A broker needs more than its reserve of free space.
IMAGE_BYTES = 8 << 30
# From linux/ext4.h. With this flag, the file system stops without writing its data or its journal.
EXT4_IOC_SHUTDOWN, EXT4_GOING_FLAGS_NOLOGFLUSH = 0x8004587D, 2


class Volume:
    """The mount ends with the trial's namespace, which also frees the loop device."""

    def __init__(self, path: Path) -> None:
        self.path, self._image = path, path.with_suffix(".img")
        path.mkdir(parents=True)
        with self._image.open("wb") as image:
            image.truncate(IMAGE_BYTES)
        subprocess.run(["mkfs.ext4", "-q", "-m", "0", self._image], check=True)
        self._mount()

    def _mount(self) -> None:
        subprocess.run(["mount", "--no-mtab", "-o", "loop,noinit_itable", self._image, self.path], check=True)

    def cut_power(self) -> None:
        """Discards whatever was not synced. Every later call on the volume fails."""
        directory = os.open(self.path, os.O_RDONLY)
        try:
            fcntl.ioctl(directory, EXT4_IOC_SHUTDOWN, struct.pack("I", EXT4_GOING_FLAGS_NOLOGFLUSH))
        finally:
            os.close(directory)

    def restore_power(self) -> None:
        """Mounts the volume again, which no process may be using."""
        subprocess.run(["umount", "--no-mtab", self.path], check=True)
        self._mount()
