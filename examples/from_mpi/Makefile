# The plain compilers and pkg-config's flags replace mpicc and mpicxx. The flags also suit nvcc.
# For C++, compile and link with $(CXX), and -std=c++14 or later.
# If pkg-config does not find ddlaunch-bootstrap, set PKG_CONFIG_PATH: see docs/library/cpp.md#linking.
CUDA_HOME ?= /usr/local/cuda
DDL_CFLAGS := $(shell pkg-config --cflags ddlaunch-bootstrap)
DDL_LIBS := $(shell pkg-config --libs ddlaunch-bootstrap)

train: train.o
	$(CC) $< -o $@ $(DDL_LIBS) -L$(CUDA_HOME)/lib64 -lnccl -lcudart

train.o: train.c
	$(CC) -std=c99 -c $< -o $@ $(DDL_CFLAGS) -I$(CUDA_HOME)/include

train_nvcc: train.cu
	$(CUDA_HOME)/bin/nvcc $< -o $@ $(DDL_CFLAGS) $(DDL_LIBS) -lnccl
