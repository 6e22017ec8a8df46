# A training image with ddlaunch. In the top folder of the clone:
#   docker build -f examples/kubernetes/Dockerfile -t ddlaunch-train:1 .

# The build fetches its compiler from conda-forge. Only the wheel reaches the image.
FROM python:3.11-slim AS build
COPY . /source
RUN pip wheel --wheel-dir /dist /source

FROM python:3.11-slim
RUN pip install --no-cache-dir torch==2.16.0 numpy

# These two lines add ddlaunch to any image with pip and glibc 2.28.
COPY --from=build /dist/ddlaunch-*.whl /tmp/
RUN pip install --no-index /tmp/ddlaunch-*.whl

WORKDIR /app
COPY examples/kubernetes/train.py .
USER 1000:1000
CMD ["ddlaunch", "train.py"]
